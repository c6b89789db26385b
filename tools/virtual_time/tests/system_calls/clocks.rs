//! Readings of the clock, timers, and what moves the clock.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::thread::sleep;

use leasehold_virtual_time::with_virtual_counter;

use super::*;

/// The seconds on each clock, read in each way.
fn readings() -> Vec<i64> {
    let mut time = [0_i64; 16];
    let mut all = Vec::new();
    for id in [
        CLOCK_REALTIME,
        CLOCK_MONOTONIC,
        CLOCK_MONOTONIC_RAW,
        CLOCK_REALTIME_COARSE,
        CLOCK_MONOTONIC_COARSE,
        CLOCK_BOOTTIME,
        CLOCK_TAI,
    ] {
        call!(SYS_clock_gettime, id, &raw mut time);
        all.extend([time[0], now(id).as_secs() as i64]);
    }
    for number in [SYS_gettimeofday, SYS_time, SYS_sysinfo] {
        call!(number, &raw mut time, 0);
        all.push(time[0]);
    }
    unsafe { gettimeofday(time.as_mut_ptr().cast(), std::ptr::null_mut()) };
    assert!(time[1] < 1_000_000);
    all.extend([time[0], unsafe { libc::time(&mut time[2]) }, time[2]]);
    all
}

#[test]
fn each_clock_starts_at_the_real_time_and_jumps() {
    let real = readings();
    let child = Child::traced(|| {
        let ticks = call!(SYS_times, 0);
        sleep(HOUR);
        let mut minutes =
            Vec::from_iter(readings().iter().zip(real).map(|(it, real)| (it - real + 1) / 60));
        minutes.push((call!(SYS_times, 0) - ticks) / 6000);
        minutes.dedup();
        format!("{minutes:?}, CPU {}", now(CLOCK_PROCESS_CPUTIME_ID).as_secs())
    });
    assert_eq!(child.line(), "[60], CPU 0");
}

#[test]
fn no_two_readings_are_equal() {
    let child =
        Child::traced(|| (0..1000).all(|_| now(CLOCK_REALTIME) < now(CLOCK_REALTIME)).to_string());
    assert_eq!(child.line(), "true");
}

#[test]
fn work_moves_the_clock_and_prevents_jumps() {
    let child = Child::traced(|| {
        let late = std::thread::spawn(|| sleep(HOUR));
        let early = std::thread::spawn(|| sleep(Duration::from_millis(50)));
        while !early.is_finished() {}
        late.is_finished().to_string()
    });
    assert_eq!(child.line(), "false");
}

/// Computes for this much CPU time.
fn compute(time: Duration) {
    let end = now(CLOCK_THREAD_CPUTIME_ID) + time;
    while now(CLOCK_THREAD_CPUTIME_ID) < end {}
}

/// More workers than cores must take turns, and that must not show either.
#[test]
fn work_at_once_does_not_add_up_but_work_in_turn_does() {
    const JOB: Duration = Duration::from_millis(200);
    let jobs = |work: fn()| {
        let child = Child::traced(|| {
            let began = now(CLOCK_MONOTONIC);
            work();
            (now(CLOCK_MONOTONIC) - began).div_duration_f64(JOB).to_string()
        });
        child.line().parse::<f64>().unwrap()
    };
    let threads = jobs(|| {
        let threads = [(); 4].map(|()| std::thread::spawn(|| compute(JOB)));
        threads.into_iter().for_each(|thread| thread.join().unwrap());
    });
    let processes = jobs(|| {
        let work = || (compute(JOB), String::new()).1;
        [(); 4].map(|()| Child::real(work)).iter().for_each(|child| drop(child.line()));
    });
    let in_turn = jobs(|| (0..4).for_each(|_| std::thread::spawn(|| compute(JOB)).join().unwrap()));
    // On a busy machine, the tracer drops the time that it counts too late.
    assert!(threads.max(processes) < 1.8 && in_turn > 2.0, "{threads} {processes} {in_turn}");
}

#[test]
fn the_counter_of_the_cpu_follows_the_clock_only_if_that_is_asked_for() {
    fn ticks_in(time: Duration) -> u64 {
        let began = unsafe { std::arch::x86_64::_rdtsc() };
        sleep(time);
        unsafe { std::arch::x86_64::__rdtscp(&mut 0) - began }
    }
    let second = ticks_in(Duration::from_millis(100)) * 10;
    let child = Child::traced(|| {
        let asked = with_virtual_counter(|| std::thread::spawn(|| ticks_in(HOUR)));
        let has_jumped = |ticks: u64| (300..7200).contains(&(ticks / second));
        format!("{} {}", has_jumped(asked.join().unwrap()), has_jumped(ticks_in(HOUR)))
    });
    assert_eq!(child.line(), "true false");
}

#[test]
fn other_programs_share_the_clock_also_without_root() {
    const NOBODY: u32 = 65534;
    let script = "a=$(date +%s); timeout 1h sleep 2h; echo $? $((($(date +%s) - a) / 60))";
    let run = |user| {
        let output = Command::new("/bin/sh").args(["-c", script]).uid(user).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let user = Some(call!(SYS_getuid) as u32).filter(|own| *own != 0).unwrap_or(NOBODY);
    assert_eq!(Child::traced(|| run(user)).line(), "124 60");
    let unprivileged = Child::real(|| {
        call!(SYS_setuid, user);
        call!(SYS_prctl, PR_SET_DUMPABLE, 1);
        Child::traced(|| run(user)).line()
    });
    assert_eq!(unprivileged.line(), "124 60");
}

/// Waits for SIGALRM, and returns its code and value.
fn next_alarm() -> (i32, i32) {
    let mask = 1_u64 << (SIGALRM - 1);
    let mut info = [0; 32];
    call!(SYS_rt_sigprocmask, SIG_BLOCK, &raw const mask, 0, 8);
    assert_eq!(
        call!(SYS_rt_sigtimedwait, &raw const mask, &raw mut info, 0, 8),
        i64::from(SIGALRM)
    );
    (info[2], info[6])
}

#[test]
fn an_alarm_replaces_the_last_and_interrupts_a_sleep() {
    assert_same("true -4 true 0", |time| {
        handle(SIGALRM);
        let began = now(CLOCK_MONOTONIC);
        call!(SYS_alarm, 100);
        let last = call!(SYS_alarm, time.as_secs());
        let longer = spec(30 * time);
        let result = call!(SYS_nanosleep, &raw const longer, 0);
        format!(
            "{} {result} {} {}",
            (90..=100).contains(&last),
            has_taken(time, began),
            call!(SYS_alarm, 0)
        )
    });
}

#[test]
fn an_interval_timer_repeats_until_it_is_stopped() {
    assert_same("true true [[0, 0], [0, 0]]", |time| {
        let began = now(CLOCK_MONOTONIC);
        let mut setting = [spec(time); 2];
        let zero = [0_i64; 4];
        call!(SYS_setitimer, ITIMER_REAL, &raw const setting, 0);
        next_alarm();
        next_alarm();
        call!(SYS_setitimer, ITIMER_REAL, &raw const zero, &raw mut setting);
        let was_running = setting[0] == spec(time) && setting[1] <= spec(time);
        call!(SYS_getitimer, ITIMER_REAL, &raw mut setting);
        format!("{} {was_running} {setting:?}", has_taken(2 * time, began))
    });
}

#[test]
fn a_posix_timer_sends_its_value_unless_it_is_deleted() {
    for how in [SIGEV_SIGNAL, SIGEV_THREAD_ID] {
        assert_same("true (-2, 7) true", |time| {
            let began = now(CLOCK_MONOTONIC);
            let start = |value, flags, time| {
                let mut event = [0; 16];
                event[..5].copy_from_slice(&[value, 0, SIGALRM, how, std::process::id() as i32]);
                let mut id = 0;
                let setting = [[0, 0], spec(time)];
                call!(SYS_timer_create, CLOCK_REALTIME, &raw const event, &raw mut id);
                call!(SYS_timer_settime, id, flags, &raw const setting, 0);
                id
            };
            call!(SYS_timer_delete, start(6, 0, time * 9 / 10));
            let mut left = [[0_i64; 2]; 2];
            call!(
                SYS_timer_gettime,
                start(7, TIMER_ABSTIME, now(CLOCK_REALTIME) + time),
                &raw mut left
            );
            format!(
                "{} {:?} {}",
                ([0, 1]..=spec(time)).contains(&left[1]),
                next_alarm(),
                has_taken(time, began)
            )
        });
    }
}
