"""Calls by several users, whose results a test compares between file systems. It runs as root, and prints JSON.

  compare SEED STEPS LOCAL LINUX HOLDFAST
                           makes the same random calls in three new directories, and prints where the last differs
  plant SEED DIRECTORY     makes a tree with random owners and modes
  labels DIRECTORY         prints the type, mode, owner and group of each entry
  rights DIRECTORY         prints what each user can do with each entry
"""
import collections
import errno
import json
import os
import random
import stat
import sys

GROUPS = {0: [], 2001: [3000], 2002: [3000, 3001], 65534: []}
UIDS = list(GROUPS)
GIDS = UIDS + [3000, 3001]


def as_user(uid, call):
    os.setgroups(GROUPS[uid])
    os.setresgid(uid, uid, 0)
    os.setresuid(uid, uid, 0)
    try:
        return ["ok", call()]
    except OSError as error:
        return [errno.errorcode[error.errno], None]
    finally:
        os.setresuid(0, 0, 0)
        os.setresgid(0, 0, 0)


def entries():
    return sorted(os.path.join(top, name)[2:] for top, folders, files in os.walk(".") for name in folders + files)


def label(path):
    found = os.lstat(path)
    return f"{stat.filemode(found.st_mode)} {found.st_uid}:{found.st_gid}"


def labels():
    return {path: label(path) for path in ["."] + entries()}


def is_directory(path):
    return os.path.isdir(path) and not os.path.islink(path)


def some_mode(dice, directory):
    """Most directories let most users through, or few calls would get far. Files are never setuid or setgid."""
    if not directory:
        return dice.randrange(0o1000)
    return dice.choice([0o777, 0o777, 0o775, 0o755, dice.randrange(0o1000), dice.randrange(0o1000)]) | dice.randrange(4) << 9


def opened(path, flags, use=lambda fd: None, mode=0):
    fd = os.open(path, flags | os.O_NONBLOCK, mode)
    try:
        return use(fd)
    finally:
        os.close(fd)


def work_after_chmod(fd, mode):
    os.fchmod(fd, mode)
    os.write(fd, b"written")
    os.fsync(fd)
    os.ftruncate(fd, 5)
    return os.pread(fd, 9, 0).decode()


def some_call(dice):
    known = entries()
    new = os.path.join(dice.choice([""] + [each for each in known if is_directory(each)]), dice.choice("abcde"))
    path = dice.choice(known + [new])
    mode, folder_mode = some_mode(dice, False), some_mode(dice, True)
    fitting = folder_mode if os.path.isdir(path) else mode
    uid, gid, wanted = dice.choice(UIDS), dice.choice(GIDS), dice.choice([os.R_OK, os.W_OK, os.X_OK])
    # The NFS client calls no FIFO executable, with any server.
    if wanted == os.X_OK and os.path.exists(path) and stat.S_ISFIFO(os.stat(path).st_mode):
        wanted = os.R_OK
    is_file = not os.path.exists(new) or os.path.isfile(new)
    calls = {
        "mkdir": lambda: os.mkdir(new, folder_mode),
        "create": lambda: opened(new, os.O_CREAT | os.O_EXCL | os.O_WRONLY, lambda fd: os.write(fd, b"new"), mode),
        "work": lambda: is_file and opened(new, os.O_CREAT | os.O_RDWR, lambda fd: work_after_chmod(fd, mode), 0o600),
        "symlink": lambda: os.symlink("a", new),
        "mkfifo": lambda: os.mkfifo(new, mode),
        "link": lambda: os.link(path, new, follow_symlinks=False),
        "rename": lambda: os.rename(path, new),
        "remove": (lambda: os.rmdir(path)) if is_directory(path) else (lambda: os.unlink(path)),
        "read": lambda: opened(path, os.O_RDONLY, lambda fd: os.read(fd, 99).decode()),
        "append": lambda: opened(path, os.O_WRONLY | os.O_APPEND, lambda fd: os.write(fd, b"+")),
        "overwrite": lambda: opened(path, os.O_WRONLY | os.O_TRUNC),
        "truncate": lambda: os.truncate(path, 2),
        "list": lambda: sorted(os.listdir(path)),
        "lstat": lambda: label(path),
        "access": lambda: os.access(path, wanted),
        "chmod": lambda: os.chmod(path, fitting),
        "chown": lambda: os.lchown(path, uid, -1),
        "chgrp": lambda: os.lchown(path, -1, gid),
        "touch": lambda: os.utime(path),
        "utime": lambda: os.utime(path, (5, 5)),
    }
    name = dice.choice(list(calls) + ["mkdir", "create", "rename", "remove", "chmod"])
    return f"{name} path={path} new={new} modes={mode:o},{folder_mode:o} ids={uid}:{gid} {wanted}", calls[name]


def within(top, call):
    os.chdir(top)
    return call()


def compare(seed, steps, *tops):
    dice, outcomes, differences = random.Random(seed), collections.Counter(), []
    for top in tops:
        os.mkdir(top, 0o1777)
    for step in range(int(steps)):
        if step == int(steps) // 3:
            print(flush=True)
        uid = dice.choice(UIDS)
        what, call = within(tops[0], lambda: some_call(dice))
        local, linux, holdfast = [within(top, lambda: as_user(uid, call)) for top in tops]
        outcomes[local[0]] += 1
        # Where a call fails for two reasons, the NFS client may find the other one first, with any server.
        both_fail = "ok" not in (local[0], holdfast[0])
        if holdfast != local and not (both_fail and holdfast == linux):
            differences.append(f"step {step}, uid {uid}: {what} gives {local, linux, holdfast} in {within(tops[0], labels)}")
            if not both_fail:
                break
    return {"differences": differences, "outcomes": outcomes, "trees": [within(top, labels) for top in tops]}


def plant(seed):
    dice, folders = random.Random(seed), ["."]
    for number, kind in enumerate("dddffdffdffflfpffs"):
        path = os.path.join(dice.choice(folders), f"{kind}{number}")
        if kind == "d":
            os.mkdir(path)
            folders.append(path)
        elif kind == "l":
            os.symlink("nowhere", path)
        else:
            os.mknod(path, {"f": stat.S_IFREG, "p": stat.S_IFIFO, "s": stat.S_IFSOCK}[kind])
        os.lchown(path, dice.choice(UIDS), dice.choice(GIDS))
        if kind != "l":
            os.chmod(path, some_mode(dice, kind == "d"))
    os.chown(".", 0, 0)
    os.chmod(".", 0o1777)
    return labels()


def tries_on(path):
    tries = {"stat": lambda: label(path), "rename": lambda: [os.rename(path, path + "~"), os.rename(path + "~", path)]}
    if is_directory(path):
        tries.update(list=lambda: os.listdir(path), mkdir=lambda: [os.mkdir(path + "/new"), os.rmdir(path + "/new")])
    elif os.path.isfile(path):
        tries.update(read=lambda: opened(path, os.O_RDONLY), write=lambda: opened(path, os.O_WRONLY))
    return tries.items()


def rights():
    return {f"{uid} {name} {path}": as_user(uid, call)[0] for path in entries() for name, call in tries_on(path) for uid in UIDS}


os.umask(0)
command, *arguments = sys.argv[1:]
if command != "compare":
    os.chdir(arguments.pop())
print(json.dumps({"compare": compare, "plant": plant, "labels": labels, "rights": rights}[command](*arguments)))
