"""Everyday POSIX with two clients of one share: posix.py MOUNT_A MOUNT_B. Prints each case's result as JSON."""
import errno, fcntl, json, os, random, sqlite3, stat, struct, sys

FLOCK = "hhqqi4x"


def put(path, data=b"text", mode=0o644):
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode)
    os.write(fd, data)
    os.close(fd)


def get(path):
    with open(path, "rb") as file:
        return file.read()


def same(got, wanted):
    assert got == wanted, f"{got!r:.200} instead of {wanted!r:.200}"


def lock(fd, kind, start=0, length=0):
    try:
        fcntl.fcntl(fd, fcntl.F_OFD_SETLK, struct.pack(FLOCK, kind, 0, start, length, 0))
        return True
    except BlockingIOError:
        return False


def holder(fd, start=0, length=0, kind=fcntl.F_WRLCK):
    found, _, at, size, _ = struct.unpack(FLOCK, fcntl.fcntl(fd, fcntl.F_OFD_GETLK, struct.pack(FLOCK, kind, 0, start, length, 0)))
    return None if found == fcntl.F_UNLCK else (found, at, size)


def both(a, b):
    put(f"{a}/f")
    return os.open(f"{a}/f", os.O_RDWR), os.open(f"{b}/f", os.O_RDWR)


def create_write_read_list(a, b):
    put(f"{a}/f")
    same((get(f"{b}/f"), os.listdir(b)), (b"text", ["f"]))
    put(f"{b}/f", b"new")
    same(get(f"{a}/f"), b"new")


def large_file(a, b):
    data = random.Random(1).randbytes(8 << 20)
    put(f"{a}/f", data)
    assert get(f"{b}/f") == data


def truncate_and_times(a, b):
    put(f"{a}/f")
    os.truncate(f"{a}/f", 2)
    os.utime(f"{a}/f", ns=(10**18, 1_500_000_000_123_456_700))
    found = os.stat(f"{b}/f")
    same((found.st_size, found.st_atime_ns, found.st_mtime_ns), (2, 10**18, 1_500_000_000_123_456_700))


def lock_excludes_and_is_named(a, b):
    x, y = both(a, b)
    same((lock(x, fcntl.F_WRLCK, 5, 10), lock(y, fcntl.F_RDLCK, 14, 1), holder(y)), (True, False, (fcntl.F_WRLCK, 5, 10)))


def lock_upgrade(a, b):
    x, y = both(a, b)
    same([lock(x, fcntl.F_RDLCK), lock(y, fcntl.F_RDLCK), lock(x, fcntl.F_WRLCK)], [True, True, False])
    same([lock(y, fcntl.F_UNLCK), lock(x, fcntl.F_WRLCK), lock(y, fcntl.F_RDLCK)], [True, True, False])


def lock_split(a, b):
    x, y = both(a, b)
    lock(x, fcntl.F_WRLCK, 0, 30)
    lock(x, fcntl.F_UNLCK, 10, 10)
    same([holder(y, 0, 10), holder(y, 10, 10), holder(y, 20)], [(fcntl.F_WRLCK, 0, 10), None, (fcntl.F_WRLCK, 20, 10)])


def lock_merge(a, b):
    x, y = both(a, b)
    for start in (0, 20, 10):
        lock(x, fcntl.F_WRLCK, start, 10)
    same(holder(y), (fcntl.F_WRLCK, 0, 30))


def read_under_flock(a, b):
    x, _ = both(a, b)
    fcntl.flock(x, fcntl.LOCK_EX)
    same(get(f"{b}/f"), b"text")


def sqlite_from_both(a, b):
    x, y = (sqlite3.connect(f"{each}/db", isolation_level=None) for each in (a, b))
    x.execute("create table t(n)")
    for n in range(6):
        (x, y)[n % 2].execute("insert into t values (?)", (n,))
    same([each.execute("select sum(n) from t").fetchone() for each in (x, y)], [(15,), (15,)])


def unlink_while_open_here(a, b):
    x = os.open(f"{a}/f", os.O_RDWR | os.O_CREAT)
    os.unlink(f"{a}/f")
    os.write(x, b"text")
    os.fsync(x)
    same((os.pread(x, 9, 0), os.fstat(x).st_nlink, os.listdir(b)), (b"text", 0, []))


def unlink_while_open_there(a, b):
    put(f"{a}/f")
    y = os.open(f"{b}/f", os.O_RDWR)
    os.unlink(f"{a}/f")
    put(f"{a}/f", b"new")
    os.pwrite(y, b"n", 0)
    os.fsync(y)
    same((os.pread(y, 9, 0), get(f"{a}/f")), (b"next", b"new"))


def rename_over_a_file_open_there(a, b):
    put(f"{a}/f")
    put(f"{a}/g", b"new")
    y = os.open(f"{b}/f", os.O_RDONLY)
    os.rename(f"{a}/g", f"{a}/f")
    same((os.pread(y, 9, 0), get(f"{a}/f")), (b"text", b"new"))


def rename_above_an_open_file(a, b):
    os.mkdir(f"{a}/d")
    y = os.open(f"{b}/d/f", os.O_RDWR | os.O_CREAT)
    os.rename(f"{a}/d", f"{a}/e")
    os.write(y, b"text")
    os.close(y)
    same(get(f"{a}/e/f"), b"text")


def rename_onto_an_empty_directory(a, b):
    for name in "de":
        os.mkdir(f"{a}/{name}")
    put(f"{a}/d/f")
    os.rename(f"{a}/d", f"{a}/e")
    same((os.listdir(b), get(f"{b}/e/f")), (["e"], b"text"))


def remove_mode_444(a, b):
    put(f"{a}/f", mode=0o444)
    same(stat.S_IMODE(os.stat(f"{b}/f").st_mode), 0o444)
    os.unlink(f"{b}/f")
    same(os.listdir(b), [])


def hard_link(a, b):
    put(f"{a}/f")
    os.link(f"{a}/f", f"{a}/g")
    f, g = os.stat(f"{b}/f"), os.stat(f"{b}/g")
    same((g.st_ino, g.st_nlink), (f.st_ino, 2))


def symbolic_link(a, b):
    put(f"{a}/f")
    os.symlink("f", f"{a}/l")
    os.symlink("/nowhere", f"{a}/m")
    same((get(f"{b}/l"), os.readlink(f"{b}/m")), (b"text", "/nowhere"))


def chown(a, b):
    put(f"{a}/f")
    os.chown(f"{a}/f", 1234, 5678)
    found = os.stat(f"{b}/f")
    same((found.st_uid, found.st_gid), (1234, 5678))


def fifo(a, b):
    os.mkfifo(f"{a}/p")
    assert stat.S_ISFIFO(os.stat(f"{b}/p").st_mode)


def name_that_is_not_utf8(a, b):
    put(os.fsencode(a) + b"/\xff")
    same(os.listdir(os.fsencode(b)), [b"\xff"])


def random_locks_as_the_local_kernel(a, b):
    put(f"{a}/f")
    put("/tmp/locked")
    remote = [os.open(f"{each}/f", os.O_RDWR) for each in (a, b, a, b)]
    local = [os.open("/tmp/locked", os.O_RDWR) for _ in remote]
    chance = random.Random(int(os.environ["SEED"]))
    for step in range(int(os.environ["STEPS"])):
        owner, start, length = chance.randrange(4), chance.randrange(16), chance.randrange(6)
        kind = chance.choice([fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK, fcntl.F_UNLCK])
        if kind != fcntl.F_UNLCK and chance.randrange(4) == 0:
            answers = [holder(fds[owner], start, length, kind) is None for fds in (remote, local)]
        else:
            answers = [lock(fds[owner], kind, start, length) for fds in (remote, local)]
        same((step, answers[0]), (step, answers[1]))


CASES = list(globals().values())
results = {}
for case in CASES[CASES.index(create_write_read_list):]:
    name = case.__name__
    os.mkdir(f"{sys.argv[1]}/{name}")
    try:
        case(*(f"{mount}/{name}" for mount in sys.argv[1:]))
        results[name] = "ok"
    except Exception as error:
        results[name] = errno.errorcode.get(getattr(error, "errno", 0)) or repr(error)
print(json.dumps(results))
