//! Runs the solver z3.

use std::fmt::{Display, Write as _};
use std::io::{Error, ErrorKind, Write as _};
use std::process::{Command, Stdio};

use crate::logic::{Sort, Term, Truth};

/// How long z3 may try to decide one condition, in milliseconds. Most take less than 10, and the
/// longest about a second on an idle machine.
const TIMEOUT_MS: u32 = 300_000;

/// A text in SMT-LIB.
#[derive(Clone, Debug, Default)]
pub struct Script(String);

impl Script {
    /// Adds a command.
    pub fn line(&mut self, line: impl Display) {
        // Writing to a string cannot fail.
        let _ = writeln!(self.0, "{line}");
    }

    /// Declares a constant, or a function of arguments with these sorts.
    pub fn declare(&mut self, name: &str, arguments: &[&str], sort: Sort) {
        self.line(format_args!("(declare-fun {name} ({}) {})", arguments.join(" "), sort.name()));
    }

    /// Returns a function that declares a constant with `suffix` in its name.
    pub fn constants(&mut self, suffix: &str) -> impl FnMut(&str, Sort) -> Term {
        move |name, sort| {
            let name = format!("{name}@{suffix}");
            self.declare(&name, &[], sort);
            Term(name.leak())
        }
    }

    /// Assumes that the term is true.
    pub fn assume(&mut self, term: Term) {
        self.line(Term::apply("assert", &[term]).0);
    }

    /// Adds `inner` after assuming the terms, which are assumed for nothing else.
    fn within(&mut self, terms: &[Term], inner: impl FnOnce(&mut Script)) {
        self.line("(push)");
        terms.iter().for_each(|term| self.assume(*term));
        inner(self);
        self.line("(pop)");
    }

    /// Runs z3 and returns the lines that it prints.
    fn run(&self) -> Result<Vec<String>, Error> {
        let mut command = Command::new("z3");
        command.args(["-in", &format!("-t:{TIMEOUT_MS}"), "smt.phase_selection=0"]);
        let mut solver =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().map_err(|error| {
                let hint = "cannot start z3; install it with apt-get install z3";
                Error::new(error.kind(), format!("{hint}: {error}"))
            })?;
        let mut input = solver.stdin.take().ok_or(ErrorKind::BrokenPipe)?;
        // z3 prints while it reads, so this must not wait for the output.
        let text = self.0.clone();
        let writer = std::thread::spawn(move || input.write_all(text.as_bytes()));
        let output = solver.wait_with_output()?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        // Writing fails if z3 has already exited. Its output then says why.
        let _ = writer.join();
        // After `unsat`, there is no model to evaluate terms in.
        let is_error =
            |line: &&str| line.starts_with("(error") && !line.contains("model is not available");
        match text.lines().find(is_error) {
            Some(error) => Err(Error::other(error.to_owned())),
            None => Ok(text.lines().map(str::to_owned).collect()),
        }
    }
}

/// What can be said about a step in the description of a run, and the terms that are true if it
/// applies.
pub type Labels = Vec<(&'static str, Term)>;

/// A step of a transition system with states of type `S`.
#[derive(Clone, Debug)]
pub struct Step<S> {
    pub name: &'static str,
    /// When it is possible.
    pub guards: Vec<Term>,
    /// The state after it.
    pub after: S,
    /// Its description in a run.
    pub labels: Labels,
}

/// The answer of z3 for one condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// It holds: z3 found its negation to be impossible.
    Proved,
    /// It does not hold.
    Refuted,
    /// z3 cannot decide it.
    Unknown,
}

impl Answer {
    fn of(line: &str) -> Answer {
        match line {
            "unsat" => Answer::Proved,
            "sat" => Answer::Refuted,
            _ => Answer::Unknown,
        }
    }
}

/// A verification condition: a clause of the invariant holds after a step.
#[derive(Clone, Debug)]
pub struct Condition {
    pub step: &'static str,
    pub clause: &'static str,
    pub answer: Answer,
}

/// Asks z3 whether every clause holds after every step. `script` contains the declarations and the
/// assumptions about the state before the step.
///
/// # Errors
/// z3 cannot be run, or a step is impossible, so that every clause would hold after it.
pub fn prove<S>(
    mut script: Script,
    steps: &[Step<S>],
    clauses: impl Fn(&S) -> Vec<(&'static str, Term)>,
) -> Result<Vec<Condition>, Error> {
    for step in steps {
        script.within(&step.guards, |script| {
            script.line("(check-sat)");
            for (_, holds) in clauses(&step.after) {
                script.within(&[!holds], |script| script.line("(check-sat)"));
            }
        });
    }
    let answers = script.run()?;
    let mut answers = answers.iter().map(|line| Answer::of(line));
    let mut conditions = Vec::new();
    for step in steps {
        if answers.next() != Some(Answer::Refuted) {
            return Err(Error::other(format!("\"{}\" is impossible", step.name)));
        }
        for (clause, _) in clauses(&step.after) {
            let answer = answers.next().ok_or(ErrorKind::UnexpectedEof)?;
            conditions.push(Condition { step: step.name, clause, answer });
        }
    }
    Ok(conditions)
}

/// A run of a transition system: the description of each step.
pub type Run = Vec<String>;

/// Adds step number `number` to the script of a run: one of `steps`. `is_next` says whether a state
/// is the next one of the run. Returns what can be said about the step.
pub fn choose_step<S>(
    script: &mut Script,
    number: usize,
    steps: Vec<Step<S>>,
    is_next: impl Fn(&S) -> Term,
) -> Labels {
    let mut labels = Labels::new();
    let mut any = Term::from(false);
    for (at, step) in steps.into_iter().enumerate() {
        let name = format!("step@{number}-{at}");
        script.declare(&name, &[], Sort::Bool);
        let chosen = Term(name.leak());
        for guard in step.guards.iter().copied().chain([is_next(&step.after)]) {
            script.assume(chosen.implies(guard));
        }
        any = any | chosen;
        labels.extend(step.labels.into_iter().map(|(label, term)| (label, chosen & term)));
    }
    script.assume(any);
    labels
}

/// Looks for a run that ends in a state with this property. `script` describes the runs, and
/// `labels` each step.
///
/// # Errors
/// z3 cannot be run, or cannot decide whether there is such a run.
pub fn find_run(script: &Script, end: Term, labels: &[Labels]) -> Result<Option<Run>, Error> {
    let mut script = script.clone();
    script.assume(end);
    script.line("(check-sat)");
    for (_, term) in labels.iter().flatten() {
        script.line(format_args!("(eval {})", term.0));
    }
    let lines = script.run()?;
    let mut values = lines.iter();
    match values.next().map_or(Answer::Unknown, |line| Answer::of(line)) {
        Answer::Proved => return Ok(None),
        Answer::Unknown => return Err(Error::other("z3 cannot decide whether there is a run")),
        Answer::Refuted => {}
    }
    let mut describe = |step: &Labels| {
        let applies = |_: &&(&str, Term)| values.next().is_some_and(|value| value == "true");
        step.iter().filter(applies).map(|(label, _)| *label).collect::<Vec<_>>().join(", ")
    };
    Ok(Some(labels.iter().map(&mut describe).collect()))
}
