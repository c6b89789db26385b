//! What a lock costs its server, as the server itself reports it.

use leasehold::Client;
use leasehold_tests::Server;

/// The cost of acquiring, renewing and releasing one lock.
#[derive(Clone, Copy, Debug)]
pub struct ServerCost {
    /// How long the server executes the commands, in microseconds (`INFO commandstats`).
    pub execution_us: f64,
    /// The CPU time of its process, which also reads and writes sockets, in microseconds (`INFO cpu`).
    pub cpu_us: f64,
    /// The bytes of requests and replies.
    pub bytes: f64,
}

const CYCLES: u32 = 20_000;

/// The commands that clients send. Those inside scripts are part of these.
const COMMANDS: [&str; 4] = ["cmdstat_set", "cmdstat_delifeq", "cmdstat_eval", "cmdstat_evalsha"];

/// Measures many cycles of one client, which may run the commands in `rules`.
///
/// # Panics
/// If the server does not run.
pub fn measure(server: &Server, rules: &str) -> ServerCost {
    let user = ["ACL", "SETUSER", "bench", "reset", "on", "nopass", "~*", "&*"];
    server.query::<()>(&user.into_iter().chain(rules.split(' ')).collect::<Vec<_>>());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(async {
        let node = format!("{}?user=bench&pass=any", server.url());
        let client = Client::builder()
            .node(node)
            .fresh_servers(true)
            .connect()
            .await
            .expect("a server that runs");
        let run = async |cycles| {
            for _ in 0..cycles {
                let guard = client.acquire("bench:server-cost").await.expect("a lock");
                guard.extend().await.expect("a lock that is held");
                let _ = guard.release().await.expect("a lock that is held");
            }
        };
        run(CYCLES / 10).await;
        server.query::<()>(&["CONFIG", "RESETSTAT"]);
        let before = Totals::read(server);
        run(CYCLES).await;
        let after = Totals::read(server);
        let each = |of: fn(&Totals) -> f64| (of(&after) - of(&before)) / f64::from(CYCLES);
        ServerCost {
            execution_us: each(|totals| totals.execution_us),
            cpu_us: each(|totals| totals.cpu_s) * 1e6,
            bytes: each(|totals| totals.bytes),
        }
    })
}

/// What the server has counted since its statistics were reset.
struct Totals {
    execution_us: f64,
    cpu_s: f64,
    bytes: f64,
}

impl Totals {
    fn read(server: &Server) -> Totals {
        let info = server.info("everything").expect("a server that runs");
        let number = |name: &str| info.get::<f64>(name).expect("a number in INFO");
        let execution_us = |name| {
            let stats: Option<String> = info.get(name);
            let usec = stats.as_deref().and_then(|it| it.split_once("usec=")?.1.split(',').next());
            usec.map_or(0.0, |usec| usec.parse::<f64>().expect("a number of microseconds"))
        };
        Totals {
            execution_us: COMMANDS.into_iter().map(execution_us).sum(),
            cpu_s: number("used_cpu_user") + number("used_cpu_sys"),
            bytes: number("total_net_input_bytes") + number("total_net_output_bytes"),
        }
    }
}
