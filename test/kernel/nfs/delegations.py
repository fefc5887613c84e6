"""Cases for NFS delegations. Arguments: the name of a case, then mount points of one share, which are different clients."""
import fcntl, os, re, statistics, sys, time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

background = ThreadPoolExecutor().submit
# Only root may open it, and a case changes its uid.
mountstats = open("/proc/self/mountstats", "rb", buffering=0)


def sent(mount, *operations):
    mountstats.seek(0)
    stats = mountstats.read().decode().split(f" {mount} ")[1]
    return sum(int(re.search(rf"\s{name}: (\d+)", stats)[1]) for name in operations)


def until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.005)


def new_file(mount, text="old"):
    name = os.urandom(6).hex()
    Path(mount, name).write_text(text)
    return name


def delegate(mount, name):
    def opens_locally():
        before = sent(mount, "OPEN", "OPEN_NOATTR")
        open(Path(mount, name)).close()
        return sent(mount, "OPEN", "OPEN_NOATTR") == before

    until(opens_locally)


def can_lock(file, length=0, offset=0):
    try:
        fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB, length, offset)
        return True
    except (BlockingIOError, PermissionError):
        return False


def let_test_act(text=""):
    print(text, flush=True)
    sys.stdin.readline()


def counts(a):
    """From the third open on, neither an open nor a lock sends a request."""
    name = new_file(a)

    def cost(times):
        operations = "OPEN OPEN_NOATTR CLOSE LOCK LOCKU READ ACCESS GETATTR LOOKUP".split()
        before = [sent(a, each) for each in operations]
        for _ in range(times):
            with open(Path(a, name)) as file:
                fcntl.lockf(file, fcntl.LOCK_SH)
                assert file.read() == "old"
        return {each: sent(a, each) - count for each, count in zip(operations, before) if sent(a, each) > count}

    delegate(a, name)
    cost(1)
    # The attributes of the directory may time out meanwhile.
    costs = [cost(20) for _ in range(3)]
    assert {} in costs, costs


def modes(a):
    """A delegation gives another user nothing, and a local open outlives the loss of its permission."""
    # The root of a new share is closed to users.
    os.chmod(a, os.stat(a).st_mode | 0o111)
    name = new_file(a)
    os.chown(Path(a, name), 2001, 2001)
    os.chmod(Path(a, name), 0o600)
    os.seteuid(2001)
    delegate(a, name)
    with open(Path(a, name)) as file:
        os.seteuid(0)
        os.seteuid(2002)
        try:
            open(Path(a, name))
            assert False, "another user has opened the file"
        except PermissionError:
            os.seteuid(0)
            os.seteuid(2001)
        os.fchmod(file.fileno(), 0)
        fcntl.fcntl(file, fcntl.F_SETFL, os.O_DIRECT)
        assert os.pread(file.fileno(), 3, 0) == b"old"
    os.seteuid(0)


def changes(a, b, smb):
    """The holder sees each change at once. Prints the median time of an open that recalls, in ms."""
    times = []
    for other in b, smb, b, smb:
        name = new_file(a)
        delegate(a, name)
        assert Path(a, name).read_text() == "old"
        began = time.monotonic()
        with open(Path(other, name), "r+") as file:
            times.append(time.monotonic() - began)
            file.write("new")
        assert Path(a, name).read_text() == "new"
    name = new_file(a)
    delegate(a, name)
    with open(Path(a, name)) as file:
        os.rename(Path(b, new_file(b, "new")), Path(b, name))
        assert (file.read(), Path(a, name).read_text()) == ("old", "new")
    print(round(1000 * statistics.median(times)))


def waiting_lock(a, b):
    """Prints how many ms after its release a lock comes that has left the server's queue."""
    name = new_file(a)
    with open(Path(a, name), "w") as holder, open(Path(b, name), "w") as waiter:
        fcntl.flock(holder, fcntl.LOCK_EX)
        before = sent(b, "LOCK")
        locked = background(fcntl.flock, waiter, fcntl.LOCK_EX)
        until(lambda: sent(b, "LOCK") > before)
        fcntl.flock(holder, fcntl.LOCK_UN)
        began = time.monotonic()
        locked.result()
        print(round(1000 * (time.monotonic() - began)))


def two_mounts(writable, read_only):
    """These two are one client with two caches."""
    name = new_file(writable)
    delegate(read_only, name)
    with open(Path(read_only, name)) as reader:
        fcntl.lockf(reader, fcntl.LOCK_SH)
        assert reader.read() == "old"
        with open(Path(writable, name), "a") as writer:
            assert not can_lock(writer), "a lock is held twice"
            writer.write("new")
    assert Path(read_only, name).read_text() == "oldnew"


def fault_in_recall(a, b):
    """The test strikes while the holder of a file sends its local locks."""
    name, offsets = new_file(a), range(0, 200, 2)
    delegate(a, name)
    before = sent(a, "LOCK")
    with open(Path(a, name)) as holder:
        for offset in offsets:
            fcntl.lockf(holder, fcntl.LOCK_SH, 1, offset)
        assert sent(a, "LOCK") == before
        opened = background(open, Path(b, name), "r+")
        until(lambda: sent(a, "LOCK") > before)
        let_test_act()
        with opened.result() as rival:
            assert not any(can_lock(rival, 1, offset) for offset in offsets[::3]), "a lock is held twice"
            assert can_lock(rival, 1, 1)
            rival.write("new")
    assert Path(a, name).read_text() == "new"


def revoked(a, b):
    """The test ends the delegation of the file whose name is printed."""
    name = new_file(a)
    delegate(a, name)
    with open(Path(a, name)) as file:
        before = sent(a, "FREE_STATEID")
        acted = background(let_test_act, name)
        # Linux returns a delegation that it does not use.
        until(lambda: Path(a, name).read_text() and acted.done())
        Path(b, name).write_text("new")
        until(lambda: sent(a, "FREE_STATEID") > before)
        assert (Path(a, name).read_text(), file.read()) == ("new", "new")


globals()[sys.argv[1]](*sys.argv[2:])
