//! Records the inputs and outputs of the state machines. Without the feature `record`, all
//! functions do nothing.

#[cfg(feature = "record")]
pub(crate) use enabled::ClientRecorder;

#[cfg(not(feature = "record"))]
pub(crate) use disabled::ClientRecorder;

#[cfg(feature = "record")]
mod enabled {
    use std::io;
    use std::path::{Path, PathBuf};
    use std::sync::Arc;

    use leasehold_record::{
        After, ClusterLine, LeaseStart, Line, NodeEvent, NodeLine, RecordedToken, Recorder, Step,
        VARIABLE,
    };

    use crate::connect_error::ConnectError;
    use crate::protocol::placement::Placement;
    use crate::protocol::{Answer, Config, Input, Lease, Micros, Moment, Output};
    use crate::task::lease_table::LeaseId;
    use crate::token::Token;

    /// Records one client.
    #[derive(Clone, Default)]
    pub(crate) struct ClientRecorder {
        /// `None` if it is not recorded.
        recorder: Option<Arc<Recorder>>,
        is_cluster: bool,
    }

    impl ClientRecorder {
        pub(crate) fn new(recorder: Arc<Recorder>) -> ClientRecorder {
            ClientRecorder { recorder: Some(recorder), is_cluster: false }
        }

        /// Unless there is a recorder already, creates a file in `folder`, or else in the folder
        /// named by the environment variable.
        pub(crate) fn or_create(
            self,
            folder: Option<&Path>,
            nodes: &[String],
            is_cluster: bool,
        ) -> Result<ClientRecorder, ConnectError> {
            if self.recorder.is_some() {
                return Ok(ClientRecorder { is_cluster, ..self });
            }
            let variable = || std::env::var_os(VARIABLE).filter(|name| !name.is_empty());
            let folder = folder.map(PathBuf::from).or_else(|| variable().map(PathBuf::from));
            let Some(folder) = folder else { return Ok(self) };
            match Recorder::begin(&folder, nodes) {
                Ok(recorder) => {
                    Ok(ClientRecorder { recorder: Some(Arc::new(recorder)), is_cluster })
                }
                Err(error) => Err(ConnectError::Recording { folder, error }),
            }
        }

        /// Calls `line` only if the client is recorded.
        fn write(&self, line: impl FnOnce() -> Line) {
            if let Some(recorder) = &self.recorder {
                log_failure(recorder, recorder.line(line()));
            }
        }

        pub(crate) fn flush(&self) {
            if let Some(recorder) = &self.recorder {
                log_failure(recorder, recorder.flush());
            }
        }

        pub(crate) fn lease(&self, LeaseId(lease): LeaseId, key: &str, config: &Config) {
            let key = || key.to_string();
            self.write(|| Line::Lease(LeaseStart { lease, key: key(), config: *config }));
        }

        pub(crate) fn step(
            &self,
            LeaseId(lease): LeaseId,
            moment: Moment<Micros>,
            (input, transfers): (Input<Token>, bool),
            output: &Output<Micros>,
            machine: &Lease<Micros, Token>,
        ) {
            self.write(|| {
                let (input, after) = (recorded_input(input), After::of(machine));
                Line::Step(Step { lease, moment, input, transfers, output: *output, after })
            });
        }

        pub(crate) fn placed(&self, LeaseId(lease): LeaseId, placement: &Placement) {
            if self.is_cluster {
                let shard = placement.shard();
                let importer = placement.owner_elsewhere().is_some();
                self.write(|| Line::Cluster(ClusterLine::Placed { lease, shard, importer }));
            }
        }

        pub(crate) fn confirming(&self, LeaseId(lease): LeaseId) {
            self.write(|| Line::Cluster(ClusterLine::Confirming { lease }));
        }

        pub(crate) fn node_up(&self, at: usize, now: Micros, new_process: bool) {
            self.node(at, now, NodeEvent::Up { new_process });
        }

        pub(crate) fn node_down(&self, at: usize, now: Micros) {
            self.node(at, now, NodeEvent::Down);
        }

        pub(crate) fn kills_sent(&self, at: usize, now: Micros, count: usize) {
            if count > 0 {
                self.node(at, now, NodeEvent::Kills(u32::try_from(count).unwrap_or(u32::MAX)));
            }
        }

        pub(crate) fn kill_answered(&self, at: usize, now: Micros, answer: Answer) {
            self.node(at, now, NodeEvent::Killed(answer));
        }

        pub(crate) fn releases_retried(&self, at: usize, now: Micros) {
            self.node(at, now, NodeEvent::RetryReleases);
        }

        fn node(&self, at: usize, now: Micros, what: NodeEvent) {
            self.write(|| match self.is_cluster {
                true => Line::Cluster(ClusterLine::Shard { shard: at, now: now.0, what }),
                false => Line::Node(NodeLine { node: at as u8, now: now.0, what }),
            });
        }
    }

    fn log_failure(recorder: &Recorder, written: io::Result<()>) {
        if let Err(error) = written {
            let path = recorder.path();
            tracing::error!(?path, %error, "cannot write the recording; it ends here");
        }
    }

    /// Converts the token to the type of the recording format.
    fn recorded_input(input: Input<Token>) -> Input<RecordedToken> {
        match input {
            Input::Start(token) => Input::Start(RecordedToken(*token.text())),
            Input::Answer { node, command, answer } => Input::Answer { node, command, answer },
            Input::Renew => Input::Renew,
            Input::Tick => Input::Tick,
            Input::Stop => Input::Stop,
            Input::Reset { node } => Input::Reset { node },
            Input::Connected { node, new_process } => Input::Connected { node, new_process },
        }
    }
}

#[cfg(not(feature = "record"))]
mod disabled {
    use std::path::Path;

    use crate::connect_error::ConnectError;
    use crate::protocol::placement::Placement;
    use crate::protocol::{Answer, Config, Input, Lease, Micros, Moment, Output};
    use crate::task::lease_table::LeaseId;
    use crate::token::Token;

    #[derive(Clone, Default)]
    pub(crate) struct ClientRecorder {}

    impl ClientRecorder {
        pub(crate) fn or_create(
            self,
            _: Option<&Path>,
            _: &[String],
            _: bool,
        ) -> Result<ClientRecorder, ConnectError> {
            Ok(self)
        }

        pub(crate) fn flush(&self) {}
        pub(crate) fn lease(&self, _: LeaseId, _: &str, _: &Config) {}
        pub(crate) fn step(
            &self,
            _: LeaseId,
            _: Moment<Micros>,
            _: (Input<Token>, bool),
            _: &Output<Micros>,
            _: &Lease<Micros, Token>,
        ) {
        }
        pub(crate) fn placed(&self, _: LeaseId, _: &Placement) {}
        pub(crate) fn confirming(&self, _: LeaseId) {}
        pub(crate) fn node_up(&self, _: usize, _: Micros, _: bool) {}
        pub(crate) fn node_down(&self, _: usize, _: Micros) {}
        pub(crate) fn kills_sent(&self, _: usize, _: Micros, _: usize) {}
        pub(crate) fn kill_answered(&self, _: usize, _: Micros, _: Answer) {}
        pub(crate) fn releases_retried(&self, _: usize, _: Micros) {}
    }
}
