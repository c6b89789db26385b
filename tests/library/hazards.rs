//! Hazards of other lock libraries, reproduced with the real libraries on real servers.
//!
//! Where it can, a test plays a plan of `leasehold test` against a job (`replay`). The others stage
//! their hazard by hand, and their modules say why no plan shows it: they tell a program in
//! `tests/interop` which call to make next (`client`), and proxies decide when its requests arrive
//! (`nodes`). The modules also contain controls: similar runs in which nothing goes wrong.
//! If a program cannot be built, its tests are skipped, or fail with `REQUIRE_ALL=1`.

mod client;
mod endless_stop;
mod failed_renewal;
mod late_commands;
mod late_renewal;
mod lost_key;
mod nodes;
mod programs;
mod replay;
mod stray_message;
mod tutorial;

use programs::Library;

/// Generates a test and an entry of [`REPRODUCED`] from each line.
macro_rules! reproduced {
    ($($property:literal { $($test:ident: $library:literal, $scenario:path;)+ })+) => {
        /// The libraries and properties for which a test shows a violation.
        pub(crate) const REPRODUCED: &[(&str, &str)] = &[$($(($library, $property),)+)+];

        $($(
            #[test]
            #[ignore = "needs other programs"]
            fn $test() {
                if let Some(library) = Library::build($library) {
                    $scenario(library);
                }
            }
        )+)+
    };
}

reproduced! {
    "renewal_after_own_release" {
        stray_message_of_go_redsync: "go-redsync", late_renewal::stray_message;
        stray_message_of_bsm_redislock: "bsm-redislock", late_renewal::stray_message;
        stray_message_of_redis_py: "redis-py", late_renewal::stray_message;
        stray_message_of_node_redlock: "node-redlock", stray_message::while_the_script_is_loaded;
        stray_message_of_rslock: "rslock", stray_message::before_the_renewal_is_sent;
    }
    "false_lock_taken" {
        false_cause_of_go_redsync: "go-redsync", lost_key::is_reported_as_taken;
    }
    "acquired_after_own_release" {
        orphan_of_go_redsync: "go-redsync", late_commands::orphan_after_timeout;
        orphan_of_bsm_redislock: "bsm-redislock", late_commands::orphan_after_timeout;
        orphan_of_redis_py: "redis-py", late_commands::orphan_after_reconnect;
        orphan_of_node_redlock: "node-redlock", late_commands::orphan_after_reconnect;
        orphan_of_rslock: "rslock", late_commands::orphan_after_reconnect;
    }
    "renewal_recreates_key" {
        zombie_of_go_redsync: "go-redsync", late_renewal::zombie;
    }
    "no_revival" {
        revival_of_go_redsync: "go-redsync", late_renewal::revival;
    }
    "key_left" {
        leftover_of_bsm_redislock: "bsm-redislock", late_commands::leftover;
    }
    "two_holders" {
        two_holders_of_rslock: "rslock", failed_renewal::admits_another_holder;
    }
    "held_without_majority" {
        unbacked_validity_of_rslock: "rslock", failed_renewal::deletes_a_valid_lock;
    }
    "holder_in_between" {
        holder_in_between_of_go_redsync: "go-redsync", lost_key::hides_another_holder;
    }
    "stop_without_timeout" {
        endless_stop_of_node_redlock: "node-redlock", endless_stop::in_using;
        endless_stop_of_redis_py: "redis-py", endless_stop::in_join;
    }
}

#[test]
fn the_documentation_lists_what_is_reproduced() {
    let page = include_str!("../interop/README.md");
    let (_, section) = page.split_once("## Hazards").unwrap();
    let rows = section.lines().skip_while(|line| !line.starts_with("|---")).skip(1);
    let mut documented = Vec::new();
    for row in rows.take_while(|line| line.starts_with('|')) {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        documented
            .extend(cells[2].split(", ").map(|library| (library, cells[1].trim_matches('`'))));
    }
    assert_eq!(documented, REPRODUCED);
}
