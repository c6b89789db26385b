//! `--help`, `--version`, `completions` and `man`.

use crate::files::Files;

#[test]
fn the_help_fits_one_screen_and_the_rest_is_in_help_all() {
    let files = Files::new();
    let (brief, all) = (files.run("--help").stdout, files.run("--help-all").stdout);
    assert!(brief.lines().count() < 24 && brief.lines().all(|line| line.len() <= 80), "{brief}");
    let listed = brief.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let main = ["init", "check", "sim", "replay", "validate", "test", "diagnose", "explain"];
    assert!(listed.eq(main) || !cfg!(servers), "{brief}");
    assert!(!brief.contains("shrink") && all.contains("shrink"));

    let has_mutants = |line| files.run(line).stdout.contains("--mutant");
    assert!(!has_mutants("check --help") && !has_mutants("help check"));
    assert!(has_mutants("check --help-all") && has_mutants("completions bash"));
    assert!(files.run("check -h").stdout.contains("--help-all"));
    assert!(files.run("explain --help-all").stdout.contains("Usage:"));
}

#[test]
fn the_version_names_the_build_that_results_name() {
    let files = Files::new();
    let build = files.json("sim --seeds 0..1").1["build"].as_str().unwrap().to_owned();
    let version = files.run("-V").stdout;
    assert!(version.contains("(commit ") && version.contains(&build), "{version}");
}

#[test]
fn bash_completes_commands_and_options() {
    let files = Files::new();
    files.write("leasehold.bash", files.run("completions bash").stdout);
    let script = "source leasehold.bash; COMP_WORDS=(leasehold check --sha); COMP_CWORD=2; \
        _leasehold leasehold --sha check; echo ${COMPREPLY[@]}";
    let mut bash = std::process::Command::new("bash");
    let output = bash.args(["-c", script]).current_dir(files.path()).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), "--shard\n");
}

#[test]
fn every_command_but_the_hidden_ones_has_a_man_page() {
    let files = Files::new();
    assert_eq!(files.run("man pages").code, 0);
    assert!(files.read("pages/leasehold-check.1").contains(r"\-\-shard"));
    assert!(!files.path().join("pages/leasehold-worker.1").exists());
    assert_eq!(files.run("man settings.json/below").code, 4);
}
