//! The program `leasehold-reports`.

fn main() -> std::process::ExitCode {
    leasehold_reports::main()
}
