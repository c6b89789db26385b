"""Pays an order from its account, once."""

from sqlite3 import Connection

from redis import Redis

from recipe import locked


def pay(client: Redis, db: Connection, account: int, order: int, price: int) -> bool:
    # 1. Lock. `db` comes second, so that it commits or rolls back before the release.
    with locked(client, f"account:{account}", ttl=30) as check, db:
        # 2. Read.
        (balance,) = db.execute("SELECT balance FROM accounts WHERE id = ?", [account]).fetchone()
        (paid,) = db.execute("SELECT paid FROM orders WHERE id = ?", [order]).fetchone()
        # 3. Check: another instance may have done the work while this one waited.
        if paid or balance < price:
            return False
        # 4. Write the result, and that the work is done.
        db.execute("UPDATE accounts SET balance = ? WHERE id = ?", [balance - price, account])
        db.execute("UPDATE orders SET paid = 1 WHERE id = ?", [order])
        # 5. Commit, unless the lock is lost.
        check()
        db.commit()
    # 6. The end of the block has released the lock.
    return True
