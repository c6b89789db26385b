//! Turns the fields of a description into settings. `docs/description.md` explains them.

use std::collections::BTreeSet;
use std::str::FromStr;

use leasehold_failures::former;
use leasehold_protocol::tenure::MaxTtl;
use leasehold_protocol::{ConfigError, Extend, Span};
use leasehold_world::lifecycle::{Calls, OnFailure, Operation, Tasks, WorkEnds};
use leasehold_world::{
    Faults, Lifecycle, LockFailure, Named, Property, Role, Scope, ScopeError, Settings,
};
use strum::VariantArray;

use super::cautions::{ASSUMED_END_OF_WORK, Caution, listed_fields};
use super::fields::{Field, InvalidFile, Result, document};
use super::format_duration;
use super::{
    BuiltIn, Description, Fault, HomeMade, Library, Lines, Policy, Preset, VERSION, Work,
    library_defaults,
};

const MS: Span = 1_000;
const SHORTEST_TTL: Span = 20 * MS;
const MAX_BYTES: usize = 64 << 10;

pub(super) const FIELDS: [&str; 15] = [
    "version",
    "library",
    "nodes",
    "ttl",
    "renew_every",
    "faults",
    "assumed",
    "not_observed",
    "found",
    "clocks",
    "lifecycle",
    "timeouts",
    "options",
    "calls",
    "properties",
];

impl FromStr for Description {
    type Err = InvalidFile;

    fn from_str(text: &str) -> Result<Description> {
        if text.len() > MAX_BYTES {
            let problem = "a description has at most 64 KiB; check that this is the right file";
            return Err(InvalidFile { line: 1, problem: problem.to_owned() });
        }
        let document = document(text)?;
        let file = document.root();
        let rule = format!("is unknown to this program; write {VERSION}, or upgrade leasehold");
        file.get("version").number(VERSION, &rule)?;
        file.has_only(&FIELDS)?;
        let library = library(&file.get("library"))?;
        let preset = library.preset();
        let options: Vec<&str> = preset.options.iter().map(String::as_str).collect();
        file.get("options").has_only(&options)?;

        let mut settings = basics(&file, library)?;
        // A function that runs the work has the library's margin, and the work does not see its lease.
        let is_run_by_library = preset.built_in.as_ref().is_some_and(|it| it.work != Work::Apart)
            && renews(&file)
            && !has_lifecycle(&file);
        let skew = super::clocks::read(&file.get("clocks"), !is_run_by_library, &mut settings)?;
        let lifecycle = file.get("lifecycle");
        settings.work_ends =
            lifecycle.get("work_ends").choice(WorkEnds::VARIANTS, WorkEnds::name)?;
        match &preset.calls {
            Some(calls) => other_library(&file, preset, calls, &mut settings)?,
            None => this_library(&file, &mut settings)?,
        }
        renewal(&file, &mut settings)?;
        let options = file.get("options");
        let home_made =
            (library == Library::Custom).then(|| HomeMade::read(&options)).transpose()?;
        if let (Some(lock), Some(tasks)) = (home_made, &mut settings.tasks) {
            lock.apply(&mut tasks.calls, renews(&file)).name().clone_into(&mut settings.extend);
        }
        let faults = faults(&file.get("faults"), &settings)?;
        let calls = file.get("calls");
        let changes = super::calls::read(&calls, library, &faults, &mut settings)?;
        let mut contradictions = Vec::new();
        let found = super::found::read(&file.get("found"))?;
        let mut policy = policy(&file.get("properties"), preset, &found)?;
        let has_pauses = faults.contains(&Fault::Pause) || !policy.accept_only_pauses();
        let mut uncovered =
            Vec::from_iter(Caution::of_found_errors(&found, &policy, file.get("found").line()));
        if let Some(tasks) = &mut settings.tasks {
            contradictions = super::contradictions::settle(&file, settings.work_ends, tasks)?;
            super::lifecycle::ensure_fits(&lifecycle, tasks, settings.work_ends)?;
            // The model has no further tries for an acquisition in two commands.
            if tasks.calls.sets_ttl_separately && tasks.calls.retries_acquisition {
                tasks.calls.retries_acquisition = false;
                uncovered.push(Caution::of_unchecked_retries(&calls.get("retries")));
            }
        }
        uncovered.extend(Caution::of_ticker(&calls.get("work_during_renewal"), &settings));
        let omits_end_of_work = settings.work_ends.is_none();
        if omits_end_of_work && policy.allowed_cautions.contains(&ASSUMED_END_OF_WORK) {
            settings.work_ends = Some(WorkEnds::AtExpiry);
        } else if omits_end_of_work {
            settings.work_ends = Some(latest_end_of_work(&settings));
        }
        let scope = Scope::new(settings).map_err(|error| locate(&file, &error))?;
        let line_if_set = |field: Field<'_>| field.is_set().then(|| field.line());
        let mut description = Description {
            library,
            scope,
            faults,
            skew,
            has_lifecycle: has_lifecycle(&file),
            home_made,
            connection_faults: changes.connection_faults,
            changed_calls: changes.summary,
            contradictions,
            assumed_values: Caution::of_assumed_values(&file)?,
            not_observed: listed_fields(&file, "not_observed")?,
            uncovered,
            omits_end_of_work,
            has_pauses,
            policy,
            found,
            lines: Lines {
                library: file.get("library").line(),
                nodes: file.get("nodes").line(),
                faults: file.get("faults").line(),
                clocks: file.get("clocks").line(),
                stop: lifecycle.get("stop").line(),
                on_failure: lifecycle.get("on_failure").line(),
                work_ends: lifecycle.get("work_ends").line(),
                options: line_if_set(options).unwrap_or(file.get("library").line()),
                renewal_releases: line_if_set(calls.get("renewal_releases")),
                on_cancel: line_if_set(calls.get("on_cancel")).unwrap_or(file.get("faults").line()),
                renew_every: line_if_set(file.get("renew_every")),
                margin: line_if_set(file.get("clocks").get("margin")),
            },
        };
        description.policy.add_limits_of(&description.scope);
        description.policy.overrun =
            description.runs_work().map(|function| function.overrun.as_str());
        description.policy.skew = description.remedy_for_skew();
        Ok(description)
    }
}

/// The worst value of `work_ends` that fits the other fields.
fn latest_end_of_work(settings: &Settings) -> WorkEnds {
    match &settings.tasks {
        Some(tasks) if tasks.on_failure == OnFailure::Stop => WorkEnds::OnFailure,
        Some(_) | None => WorkEnds::Never,
    }
}

fn library(field: &Field<'_>) -> Result<Library> {
    if !field.is_set() {
        return Err(
            field.error("is missing; `leasehold init --library NAME` writes a complete file")
        );
    }
    let name = field.as_str().unwrap_or_default();
    name.parse().map_err(|remedy| field.invalid(format!("is not possible here; {remedy}")))
}

/// Whether the file describes a renewer and a stop, and not only the end of the work.
fn has_lifecycle(file: &Field<'_>) -> bool {
    let table = file.get("lifecycle");
    table.is_set() && !table.has_just("work_ends")
}

fn renews(file: &Field<'_>) -> bool {
    !file.get("renew_every").is_never()
}

fn basics(file: &Field<'_>, library: Library) -> Result<Settings> {
    let preset = library.preset();
    let nodes = file.get("nodes");
    let nodes = if preset.single_node && library != Library::Custom {
        nodes.number(1, "is not possible: this library locks on one server; write 1")?.unwrap_or(1)
    } else {
        let usual = if preset.single_node { 1 } else { 3 };
        nodes.number(9, "is not a number of servers from 1 to 9; write, say, 3")?.unwrap_or(usual)
    };
    let field = file.get("ttl");
    let ttl = field
        .duration()?
        .ok_or_else(|| field.error("is missing; add ttl = \"8s\" with your TTL"))?;
    if ttl < SHORTEST_TTL {
        return Err(field.invalid("is too short; choose at least 20ms"));
    }
    Ok(Settings {
        transport: preset.transport.clone(),
        drift_ppm: preset.drift_ppm,
        drift_floor: preset.drift_floor_ms * MS,
        ..library_defaults(nodes, ttl)
    })
}

fn this_library(file: &Field<'_>, settings: &mut Settings) -> Result<()> {
    if has_lifecycle(file) {
        let problem = "Leasehold renews and releases by itself; remove all but work_ends";
        return Err(file.get("lifecycle").error(problem));
    }
    let timeouts = file.get("timeouts");
    timeouts.has_only(&["command", "release"])?;
    settings.node_timeout = timeouts.get("command").duration()?.unwrap_or(settings.node_timeout);
    settings.release_within =
        timeouts.get("release").duration()?.unwrap_or(settings.release_within);

    let options = file.get("options");
    let max_ttl = options.get("max_ttl");
    let restart_guard = options.get("restart_guard").flag()?;
    let guard = MaxTtl::of_options(settings.nodes.into(), restart_guard, max_ttl.duration()?);
    settings.max_ttl = guard.map(|it| it.awaited_by(settings.ttl));
    if guard.is_none() && max_ttl.is_set() {
        return Err(max_ttl.error("has no effect; set restart_guard = true, or remove it"));
    }
    settings.repair = options.get("repair").flag()?.unwrap_or(true);
    settings.max_hold = options.get("max_hold").duration()?;
    settings.min_validity = options.get("min_validity").duration()?.unwrap_or(0);
    Ok(())
}

fn other_library(
    file: &Field<'_>,
    preset: &Preset,
    calls: &Calls,
    settings: &mut Settings,
) -> Result<()> {
    let mut tasks =
        Tasks { calls: calls.clone(), ..super::lifecycle::read(&file.get("lifecycle"))? };
    match &preset.built_in {
        Some(BuiltIn { name, work: Work::Apart, .. }) if has_lifecycle(file) => {
            let problem = format!("only {name} can renew this lock; remove all but work_ends");
            return Err(file.get("lifecycle").error(problem));
        }
        Some(built_in) if renews(file) && !has_lifecycle(file) => {
            use_built_in(file, built_in, &mut tasks, settings)?
        }
        Some(_) | None => {}
    }

    let timeouts = file.get("timeouts");
    timeouts.has_only(&["command", "acquire"])?;
    let timeout = |field: Field<'_>, default: Option<Span>| {
        if field.is_never() { Ok(None) } else { Ok(field.duration()?.or(default)) }
    };
    let command = timeouts.get("command");
    let usual = preset.acquire_timeout_ms.filter(|_| !command.is_set()).map(|ms| ms * MS);
    settings.renewal_timeout = timeout(command, preset.timeout_ms.map(|ms| ms * MS))?;
    let acquire = timeout(timeouts.get("acquire"), usual.or(settings.renewal_timeout))?;
    settings.node_timeout = acquire.unwrap_or(settings.ttl);
    tasks.calls.acquire_never_times_out = acquire.is_none();

    if file.get("options").get("set_nx_on_extend").flag()? == Some(true) {
        Extend::TouchOrSet.name().clone_into(&mut settings.extend);
    }
    Lifecycle::Custom.name().clone_into(&mut settings.lifecycle);
    settings.tasks = Some(tasks);
    Ok(())
}

/// Lets the library's own renewer take the place of the user's.
fn use_built_in(
    file: &Field<'_>,
    built_in: &BuiltIn,
    tasks: &mut Tasks,
    settings: &mut Settings,
) -> Result<()> {
    let interval = file.get("renew_every");
    let BuiltIn { name, shortest_ttl_ms, work, .. } = built_in;
    if built_in.has_fixed_schedule && interval.is_set() {
        return Err(interval.error(format!(
            "{name} has no interval; remove this, or describe your own renewer in [lifecycle]"
        )));
    }
    if !interval.is_set() && settings.ttl < shortest_ttl_ms * MS {
        return Err(file.get("ttl").invalid(format!(
            "is below the {shortest_ttl_ms}ms that {name} needs; raise it, or set renew_every"
        )));
    }
    if let Some(before_ms) = built_in.renews_before_ms {
        let scope = Scope::new(settings.clone()).map_err(|error| locate(file, &error))?;
        settings.renew_every = (scope.config.validity() - before_ms * MS).max(MS);
    }
    if *work == Work::Apart {
        // As by default, a renewal can be under way during the release.
        return Ok(());
    }
    if settings.work_ends.is_some() {
        return Err(file.get("lifecycle").get("work_ends").error(format!(
            "{name} runs the work and decides when it ends; remove this, or add the stop of your own renewer"
        )));
    }
    tasks.stop = vec![Operation::Cancel, Operation::Join, Operation::Release];
    tasks.on_failure = OnFailure::Stop;
    tasks.calls.suspends_work = *work == Work::Suspended;
    settings.work_ends = Some(WorkEnds::OnFailure);
    Ok(())
}

fn renewal(file: &Field<'_>, settings: &mut Settings) -> Result<()> {
    let field = file.get("renew_every");
    let mut role = Role { starts: 1, renewals: u8::MAX, stops: true, ..Role::default() };
    if renews(file) {
        settings.renew_every = field.duration()?.unwrap_or(settings.renew_every);
        if settings.max_hold.is_some_and(|longest| longest <= settings.renew_every) {
            let rule =
                "ends a lease before its first renewal; raise it, or set renew_every = \"never\"";
            return Err(file.get("options").get("max_hold").invalid(rule));
        }
        // No scheduler promises to run a task in time.
        settings.faults = Faults { stalls: settings.tasks.is_some().into(), ..Faults::default() };
    } else if has_lifecycle(file) {
        let rule = "leaves the lifecycle unchecked; set an interval, or keep only work_ends in [lifecycle]";
        return Err(field.invalid(rule));
    } else {
        role.renewals = 0;
    }
    settings.roles = vec![role];
    Ok(())
}

fn faults(field: &Field<'_>, settings: &Settings) -> Result<Vec<Fault>> {
    let mut faults = field.list(Fault::VARIANTS, Fault::name)?.unwrap_or_default();
    faults.sort_unstable();
    faults.dedup();
    if faults.contains(&Fault::Resend) && settings.tasks.is_none() {
        return Err(field.error("Leasehold never resends a command; use \"reset\" for \"resend\""));
    }
    Ok(faults)
}

fn policy(table: &Field<'_>, preset: &'static Preset, found: &[LockFailure]) -> Result<Policy> {
    table.has_only(&["deny", "allow"])?;
    let caution = |item: &Field<'_>| Caution::id_of(item.as_str().unwrap_or_default());
    let deny = table.get("deny").items()?.unwrap_or_default();
    if let Some(item) = deny.iter().find(|item| caution(item).is_some()) {
        return Err(item.invalid("is not checked, so it cannot fail; it can only be allowed"));
    }
    let mut allow = table.get("allow").items()?.unwrap_or_default();
    let allowed_cautions = allow.iter().filter_map(caution).collect();
    let failure = |item: &Field<'_>| former::FAILURES.find(item.as_str()?, LockFailure::named);
    let allowed_by_name = allow.iter().filter_map(failure).collect();
    // Only the list `found` can have such a failure, and no property stands for it.
    let is_only_found = |item: &Field<'_>| {
        failure(item).is_some_and(|failure| {
            found.contains(&failure) && !super::found::can_be_stated(failure)
        }) && item.as_str().and_then(Property::stored_as).is_none()
    };
    allow.retain(|item| caution(item).is_none() && !is_only_found(item));
    let denied = properties(&deny, &[])?;
    let allowed = properties(&allow, &Caution::KINDS.map(|(id, _)| id))?;
    if let Some(both) = allowed.iter().find(|property| denied.contains(property)) {
        let id = both.failure().id();
        return Err(table.get("allow").error(format!("{id} is also denied; list it once")));
    }
    Ok(Policy {
        limits: preset.limits.clone(),
        denied,
        allowed,
        allowed_by_name,
        allowed_cautions,
        hides_steps: true,
        one_try: preset.one_try.as_deref(),
        overrun: None,
        skew: None,
    })
}

/// The properties behind a list of failures, which may have their names from any release.
/// An error also suggests `other_choices`.
fn properties(items: &[Field<'_>], other_choices: &[&str]) -> Result<Vec<Property>> {
    // These two say that the model is wrong, so no verdict would mean anything.
    let of_model = [Property::RoomForMessages, Property::Contract];
    let is_choice = |property: &Property| {
        !of_model.contains(property) && property.for_real_clients() == *property
    };
    let mut properties = Vec::new();
    for item in items {
        let name = item.as_str().unwrap_or_default();
        let mut named = Vec::from_iter(Property::all_named(name));
        if named.is_empty() {
            // A former name stands for one property, even if another one has the same failure.
            named.extend(Property::stored_as(name));
        }
        named.retain(is_choice);
        if named.is_empty() {
            let failure = former::FAILURES.find(name, LockFailure::named);
            if failure.is_some_and(|failure| Named::CAUSES.contains(&failure)) {
                return Err(item.invalid(
                    "is only a cause, and can hide others; list the failure that stands before \"Cause:\", \
                     such as two_holders",
                ));
            }
            let known =
                Property::VARIANTS.iter().copied().filter(is_choice).flat_map(Property::failures);
            let mut ids: BTreeSet<&str> = known.map(|failure| failure.id()).collect();
            ids.extend(other_choices);
            let ids = Vec::from_iter(ids).join(", ");
            return Err(item.invalid(format!("is not possible here; use one of: {ids}")));
        }
        properties.extend(named);
    }
    Ok(properties)
}

/// Finds the field that a rule of the protocol is about.
fn locate(file: &Field<'_>, error: &ScopeError) -> InvalidFile {
    let too_long = |field: Field<'_>, validity: Span, remedy: &str| {
        field.invalid(format!(
            "is not shorter than a lease, which lasts {}; {remedy}",
            format_duration(validity)
        ))
    };
    if let ScopeError::Tasks(error) = error {
        file.get("lifecycle").get(error.list).error(&error.problem)
    } else if let ScopeError::Config(ConfigError::RenewsTooLate { validity, .. }) = *error {
        too_long(file.get("renew_every"), validity, "a third of the TTL is customary")
    } else if let ScopeError::Config(ConfigError::MinValidity { validity, .. }) = *error {
        too_long(file.get("options").get("min_validity"), validity, "shorten it")
    } else if let ScopeError::Config(ConfigError::TtlBeyondMax { max_ttl, .. }) = *error {
        file.get("ttl").invalid(format!(
            "exceeds the restart guard's max_ttl of {}; raise that in [options] and at all clients",
            format_duration(max_ttl)
        ))
    } else {
        file.get("ttl").error(error)
    }
}
