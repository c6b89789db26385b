//! Checks a recording: by a replay through the state machine, and as a path of the model.

use leasehold_record::{
    Mismatch, Recording, RecordingError, ReplayStats, conform, is_blank_or_comment,
};

use super::{Followed, PathMismatch, follow};

/// The result for one recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedRecording {
    /// Whether the recording has an end. If not, the process was killed, and the last steps may be
    /// missing.
    pub complete: bool,
    /// The counts of both checks, or the first error.
    pub outcome: Result<(ReplayStats, Followed), CheckError>,
}

/// Why a recording does not conform.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckError {
    /// The state machine gives another output, or an input is impossible.
    #[error(transparent)]
    Replay(#[from] Mismatch),
    /// A lease is not a path of the model.
    #[error(transparent)]
    Path(#[from] PathMismatch),
}

impl CheckError {
    /// The line number, starting at 1.
    pub fn line(&self) -> usize {
        match self {
            CheckError::Replay(mismatch) => mismatch.line,
            CheckError::Path(mismatch) => mismatch.line,
        }
    }

    /// Makes the line number count the blank lines and comments of `text`, too.
    fn located_in(mut self, text: &str) -> CheckError {
        let line = match &mut self {
            CheckError::Replay(mismatch) => &mut mismatch.line,
            CheckError::Path(mismatch) => &mut mismatch.line,
        };
        let mut read = text.lines().zip(1..).filter(|(text, _)| !is_blank_or_comment(text));
        if let Some((_, number)) = read.nth(line.saturating_sub(1)) {
            *line = number;
        }
        self
    }
}

/// Checks the recording in a file with these bytes: it must [conform], and its leases must be
/// [paths](follow) of the model.
///
/// # Errors
/// The file is not a recording.
pub fn judge(bytes: &[u8]) -> Result<CheckedRecording, RecordingError> {
    let text = String::from_utf8_lossy(bytes);
    let recording = Recording::read(&text)?;
    let outcome = judge_recording(&recording).map_err(|error| error.located_in(&text));
    Ok(CheckedRecording { complete: recording.complete, outcome })
}

/// Checks a recording like [`judge`].
///
/// # Errors
/// Why the recording does not conform.
pub fn judge_recording(recording: &Recording) -> Result<(ReplayStats, Followed), CheckError> {
    let stats = conform(recording)?;
    Ok((stats, follow(recording)?))
}
