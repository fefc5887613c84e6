import type { Bugs } from "../bug.js";

/** Known bugs of a file node. */
export const FILENODE_BUGS = {
  replyBeforeSync: {
    rule: "files",
    breaks: "a write is answered before it is on stable storage",
    patches: [
      ["filenode/files/write-pipe.js", "if (this.env.writeThrough && written.length > 0)", "if (false)"],
    ],
  },
  noLeaseCheckBeforeReply: {
    rule: "files",
    breaks: "a call does not check the node lease again before its response",
    patches: [["filenode/calls/serve.js", "assertMayRespond(core, call); return reply;", "return reply;"]],
  },
  lateWriteAfterTakeover: {
    rule: "files",
    breaks: "what waited behind other writes goes to the kernel without another look at the lease",
    patches: [
      [
        "filenode/effects/runs.js",
        "function admitStill(core, session, incarnation) {",
        "function admitStill(core, session, incarnation) { return;",
      ],
      ["filenode/files/write-pipe.js", "() => this.env.admit()", "() => undefined"],
      ["filenode/files/write-pipe.js", "this.env.admit(); try {", "try {"],
    ],
  },
  skipResolution: {
    rule: "files",
    breaks: "a new owner serves without resolving what the old one left pending",
    patches: [["filenode/sessions/load-session.js", "if (inherited(core, record))", "if (false)"]],
  },
  outcomeLost: {
    rule: "files",
    breaks: "the outcome of an effect is answered but never recorded",
    patches: [
      ["filenode/effects/runs.js", "await clean(core, vfs, record);", ""],
      [
        "filenode/effects/runs.js",
        "const { finish, failure } = performed;",
        'const { finish, failure } = performed; return { effect: { fileId: finish.fileId ?? "" } };',
      ],
    ],
  },
  createInPlace: {
    rule: "files",
    breaks: "a file is created under its own name at once: after a crash nobody can tell whose it is",
    patches: [
      [
        "filenode/effects/create.js",
        "function createFile(vfs, effect, how) {",
        "function createFile(vfs, effect, how) { const file = await vfs.create(effect.path); const { fileId } = await file.stat(); await file.sync(); await file.close(); await vfs.syncDirectory(parentOf(effect.path)); return { fileId, size: 0, directory: false, createAction: v1.CreateAction.CREATED };",
      ],
      // The simulated creates have no security descriptor, so they take this path.
      ["filenode/effects/in-place.js", 'how === "resolve" ? await vfs.stat(effect.path) : null', "null"],
    ],
  },
  admitStaleSequence: {
    rule: "files",
    breaks: "a request of an older channel sequence is executed",
    patches: [
      ["filenode/sessions/channel-sequence.js", 'if (age === "stale")', "if (false)"],
      // The state machine would reject the request too.
      ["state/commands/closes.js", 'age === "stale"', "false"],
    ],
  },
  ignoreOthersLocks: {
    rule: "files",
    breaks: "I/O does not look at the byte-range locks of others",
    patches: [
      [
        "filenode/calls/io.js",
        "function checkLocks(handle, offset, length, write) {",
        "function checkLocks(handle, offset, length, write) { return;",
      ],
    ],
  },
  ignoreVolatileId: {
    rule: "files",
    breaks: "only the persistent half of a handle's name is compared",
    patches: [["filenode/calls/call.js", "handle.record.volatileId !== id?.volatile", "false"]],
  },
  writeBesideCut: {
    rule: "files",
    breaks: "a write goes behind the place where an append or a cut of the same node may still be taken back",
    patches: [
      [
        "filenode/files/write-barrier.js",
        "against(end, allowed = false) {",
        "against(end, allowed = false) { return null;",
      ],
    ],
  },
  takenBackForgotten: {
    rule: "files",
    breaks:
      "the repeat of an append that was taken back does not look whether the storage carried it out late",
    patches: [
      [
        "filenode/effects/append.js",
        "function standsEarlier(file, effect) {",
        "function standsEarlier(file, effect) { return null;",
      ],
    ],
  },
  appendAgain: {
    rule: "files",
    breaks: "an append whose outcome is unknown is written again at the end of the file",
    patches: [
      // Either guard alone keeps it from being written twice.
      [
        "filenode/effects/runs.js",
        "const resolves = core.effects.unfinished.has(id);",
        "const resolves = false;",
      ],
      [
        "filenode/effects/append.js",
        "if (size !== effect.offset && (await stands(file, effect)))",
        "if (false)",
      ],
      ["filenode/effects/append.js", "if (size !== effect.offset)", "if (false)"],
    ],
  },
  putPiecewise: {
    rule: "files",
    breaks: "new content is written over the old one though nobody has the file open",
    patches: [["filenode/effects/put.js", "if (effect.replace &&", "if (false &&"]],
  },
  deferredOvertaken: {
    rule: "C7",
    breaks: "a command of a session goes to the log without the deferred ones that came before it",
    patches: [["filenode/commit/queue.js", "if (piggybacked.length === 0)", "if (true)"]],
  },
  soleAfterRecall: {
    rule: "C8",
    breaks: "a node goes on acknowledging closes early after it has released the handle",
    patches: [["filenode/commit/sole.js", "session.handles.get(idKey(id))?.commitState.endSole();", ";"]],
  },
} as const satisfies Bugs;
