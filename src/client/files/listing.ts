import type { v1 } from "../../wire/index.js";

/** The entries of a directory, in pages as they are consumed. `ask` requests the page behind a name. */
export async function* listEntries(
  ask: (page: { readonly after: string; readonly listing: number }) => Promise<v1.IFileResponse>,
): AsyncGenerator<v1.IFileInfo> {
  for (let page = await ask({ after: "", listing: 1 }); ; ) {
    const { entries, more, after, listing } = page.list ?? {};
    // A node of an earlier version says only by its last entry how far it came.
    const last = after || entries?.at(-1)?.name;
    const next = more && last ? ask({ after: last, listing: listing || 1 }) : null;
    // Asked for while this page is consumed; a caller that stops early does not await it.
    next?.catch(() => undefined);
    yield* entries ?? [];
    if (next === null) return;
    page = await next;
  }
}
