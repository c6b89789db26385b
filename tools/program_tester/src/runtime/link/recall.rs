//! Takes back a command with which a worker is blocked at Redis, such as `BRPOP`, while that worker is suspended. It would
//! otherwise get the job of another copy. The command is sent again later, so the worker sees only a slow network.

use std::rc::Rc;

use redis::Value;

use super::wire::Wire;
use crate::log::MS;
use crate::runtime::node::Upstream;
use crate::runtime::proxy::Proxy;

/// One connection whose commands can be taken back.
pub(super) struct Recall {
    proxy: Rc<Proxy>,
    node: usize,
    /// The server's number for the connection.
    client_id: String,
}

/// Counts as one of [`Driver::recalls`](crate::runtime::driver::Driver::recalls), also if its connection ends meanwhile.
struct UnderWay<'a>(&'a Proxy);

impl<'a> UnderWay<'a> {
    fn begin(proxy: &'a Proxy) -> Self {
        proxy.driver.recalls.update(|count| count + 1);
        UnderWay(proxy)
    }
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        self.0.driver.recalls.update(|count| count - 1);
    }
}

impl Recall {
    /// Asks a new connection for its number. Returns `None` unless several workers may run.
    pub(super) async fn prepare(
        proxy: &Rc<Proxy>,
        node: usize,
        upstream: &mut Upstream,
    ) -> Option<Recall> {
        proxy.driver.suspensions.get(proxy.id)?;
        let Value::Int(id) = upstream.ask(&[b"CLIENT", b"ID"]).await.ok()? else { return None };
        Some(Recall { proxy: Rc::clone(proxy), node, client_id: id.to_string() })
    }

    /// Takes back the command of the connection each time that its worker is suspended, and sends it again afterwards.
    pub(super) async fn follow_suspension(self, wire: Rc<Wire>) {
        let mut suspension = self.proxy.driver.suspensions[self.proxy.id].subscribe();
        while suspension.wait_for(|is_suspended| *is_suspended).await.is_ok() {
            let under_way = UnderWay::begin(&self.proxy);
            // The server may not have read the command yet, and then has nothing to unblock.
            while wire.may_be_blocked() {
                // The task must not be aborted between a command of the proxy's own connection and its reply.
                let _ = tokio::task::spawn_local(self.unblock()).await;
                self.proxy.driver.sleep_until(self.proxy.now() + MS).await;
            }
            drop(under_way);
            drop(suspension.wait_for(|is_suspended| !*is_suspended).await);
            wire.repeat_recalled();
        }
    }

    fn unblock(&self) -> impl Future<Output = ()> + use<> {
        let (nodes, node, id) = (Rc::clone(&self.proxy.nodes), self.node, self.client_id.clone());
        async move {
            let words: [&[u8]; 4] = [b"CLIENT", b"UNBLOCK", id.as_bytes(), b"ERROR"];
            // If the server has ended, so has the connection.
            let _ = nodes[node].admin.lock().await.ask(&words).await;
        }
    }
}
