//! Recordings of clients with limits that the checker's own scopes do not have.

use leasehold_world::judge;

/// The state machine denies a lease below `min_validity` and ends one after `max_hold`. The model
/// must do the same.
#[test]
fn limits_of_a_recorded_client_apply_in_the_model() {
    for recording in [
        &include_bytes!("recordings/min-validity.jsonl")[..],
        &include_bytes!("recordings/max-hold.jsonl")[..],
    ] {
        let checked = judge(recording).unwrap();
        let (_, followed) = checked.outcome.unwrap();
        assert!(checked.complete);
        assert_eq!((followed.leases, followed.beyond.len()), (1, 0));
    }
}
