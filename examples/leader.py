# A leader, and only one, beside those in other languages. docs/coding/python-and-go.md says how to run it.
import sys, time

from holdfast_locks import Locks

with Locks.from_environment().lock("leader", value=sys.argv[1], timeout=10) as lock:
    while lock.held() and not lock.recalled.is_set():
        print(sys.argv[1], lock.token, flush=True)
        time.sleep(0.05)
    sys.exit(0 if lock.held() else 75)
