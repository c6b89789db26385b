//! The estimates behind `leasehold advise`.

use leasehold_protocol::Span;
use leasehold_sim::Quantiles;
use leasehold_sim::advise::{Estimate, Request, Setting, confidence_interval};

const HOUR: Span = 3_600_000_000;
const TTL: Span = 10_000_000;

/// An environment without losses and pauses.
fn quiet() -> Request<'static> {
    Request {
        lock: None,
        nodes: 3,
        round_trip: Quantiles::constant(1_000),
        loss_ppm: 0,
        pause_every: 0,
        pause_length: Quantiles::constant(0),
        given: Setting::default_for(TTL),
        max_losses_per_day: 0.0,
        max_hours: 50.0,
        max_steps: u64::MAX,
        seed: 7,
    }
}

fn estimate(request: &Request, setting: Setting) -> Estimate {
    request.estimate(setting, &|_| {}).unwrap()
}

#[test]
#[ignore = "slow"]
fn no_lease_is_lost_without_faults() {
    let found = estimate(&quiet(), quiet().given);
    assert_eq!(found.losses, 0);
    assert!(found.lease_hours >= 50.0, "{found:?}");
}

#[test]
#[ignore = "slow"]
fn every_pause_beyond_the_ttl_loses_the_lease() {
    let six_an_hour = Request {
        pause_every: HOUR / 6,
        pause_length: Quantiles::constant(11_000_000),
        max_losses_per_day: 144.0,
        ..quiet()
    };
    let found = estimate(&six_an_hour, six_an_hour.given);
    let (low, high) = found.confidence;
    assert!(low < 144.0 && 144.0 < high, "{found:?}");
    assert!(found.losses > 200, "{found:?}");
    assert_eq!(found.losses, found.losses_while_paused);
    // A pause that leaves time for a renewal is harmless.
    let short = Request { pause_length: Quantiles::constant(6_500_000), ..six_an_hour };
    assert_eq!(estimate(&short, short.given).losses, 0);
}

#[test]
#[ignore = "slow"]
fn longer_renewal_intervals_lose_more_leases() {
    let request = Request {
        pause_every: HOUR / 20,
        pause_length: Quantiles::of_summary(5_000_000, 9_000_000, 9_500_000).unwrap(),
        ..quiet()
    };
    // An estimate stops after a few losses, which is too imprecise to compare two settings.
    let losses_per_hour = |part| {
        let setting = Setting { renew_every: TTL / part, ..request.given };
        let (mut losses, mut hours) = (0, 0.0);
        for seed in 0..32 {
            let found = estimate(&Request { seed: 1_000 * seed, ..request }, setting);
            losses += found.losses;
            hours += found.lease_hours;
        }
        let (low, high) = confidence_interval(losses);
        (low / hours, high / hours)
    };
    let losses = [6, 4, 3, 2].map(losses_per_hour);
    assert!(losses.windows(2).all(|pair| pair[0].1 < pair[1].0), "{losses:?}");
    assert_eq!(estimate(&request, Setting::default_for(2 * TTL)).losses, 0);
}

#[test]
#[ignore = "slow"]
fn the_shortest_ttl_that_loses_few_enough_is_recommended() {
    let advise = |request: &Request| request.advise(&|_| {}).unwrap();
    let quiet = Request { max_losses_per_day: 2.0, ..quiet() };
    assert_eq!(advise(&quiet).recommended, Some(Setting::default_for(TTL / 2)));
    let pauses =
        Request { pause_every: HOUR / 6, pause_length: Quantiles::constant(15_000_000), ..quiet };
    let advice = advise(&pauses);
    assert_eq!(advice.recommended.map(|setting| setting.ttl), Some(4 * TTL), "{advice:?}");
    let long_pauses = Request { pause_length: Quantiles::constant(9 * TTL), ..pauses };
    let advice = advise(&long_pauses);
    assert_eq!(advice.recommended, None);
    assert_eq!(advice.estimates.len(), 10);
}

#[test]
#[ignore = "slow"]
fn a_seed_gives_the_same_answer_every_time() {
    let lossy = Request { loss_ppm: 100_000, ..quiet() };
    let setting = Setting::default_for(1_000_000);
    let found = estimate(&lossy, setting);
    assert_eq!(estimate(&lossy, setting), found);
    assert_ne!(estimate(&Request { seed: 8, ..lossy }, setting), found);
}

#[test]
fn confidence_intervals_match_statistical_tables() {
    for (events, low, high) in
        [(0, 0.0, 2.996), (5, 1.623, 11.668), (10, 4.795, 18.390), (100, 81.36, 121.63)]
    {
        let found = confidence_interval(events);
        assert!((found.0 - low).abs() <= 0.01 * low, "{events}: {found:?}");
        assert!((found.1 - high).abs() <= 0.01 * high, "{events}: {found:?}");
    }
}

#[test]
fn a_target_that_cannot_be_proved_in_time_is_truncated() {
    let request =
        Request { max_losses_per_day: 1e-9, max_hours: 1e12, max_steps: 100_000, ..quiet() };
    let advice = request.advise(&|_| {}).unwrap();
    assert_eq!((advice.truncated, advice.recommended), (true, None));
    let advice = Request { max_losses_per_day: 100.0, max_steps: 1, ..request };
    let advice = advice.advise(&|_| {}).unwrap();
    assert_eq!((advice.truncated, advice.recommended), (true, None), "a shorter TTL may do");
}
