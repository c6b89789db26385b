//! The report card's program for Leasehold.

use leasehold::{Client, Guard};
use leasehold_card::{KEY, Outcome, STEPS, TTL, mode, step, urls, work};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome {
    // Without `fresh_servers`, the first lock would wait for servers that have only just started.
    let builder = Client::builder().nodes(urls()?).ttl(TTL).fresh_servers(true);
    let builder = match mode().as_str() {
        "readme" | "careful" => builder,
        "watchful" => builder.renew_every(TTL / 4),
        _ => return Err("unknown mode".into()),
    };
    let client = builder.connect().await?;
    let guard = client.acquire(KEY).await?;
    let outcome = if mode() == "careful" { careful(&guard).await } else { readme(&guard).await };
    match guard.release().await {
        Err(error) if mode() == "careful" => eprintln!("release: {error}"),
        released => drop(released?),
    }
    client.shutdown().await?;
    outcome
}

async fn readme(guard: &Guard) -> Outcome {
    tokio::select! {
        () = work(STEPS) => Ok(()),
        loss = guard.lost() => Err(loss.into()),
    }
}

async fn careful(guard: &Guard) -> Outcome {
    for order in STEPS {
        guard.ensure_held()?;
        step(order).await;
    }
    Ok(())
}
