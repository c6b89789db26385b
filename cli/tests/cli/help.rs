//! `--version`, `completions` and `man`.

use crate::released_files::Files;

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
