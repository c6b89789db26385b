name: Leasehold
description: Tests a program's Redis lock under faults, and checks descriptions of locks. See docs/ci.md.

inputs:
  test:
    description: The command that `leasehold test` runs, in place of those in leasehold.toml. Quotes group words; nothing is expanded.
  test-options:
    description: Options of `leasehold test`, such as `--nodes 3`, and names of tests in leasehold.toml.
  check:
    description: The descriptions for `leasehold check`, as names or patterns.
  check-options:
    description: Options of `leasehold check`.
  install-only:
    description: Set it to `true` to put `leasehold` in PATH and run nothing.
    default: "false"
  wheel:
    description: A wheel to install, as a name or pattern. Without one, the program is built and cached.
  results:
    description: The directory for JUnit files, pages, plans and traces.
    default: leasehold-results
  working-directory:
    description: Where the commands run, and where the paths of the other inputs start.
    default: .

# Inputs reach the script only as variables, so the shell never reads them as code.
runs:
  using: composite
  steps:
    - name: Read the inputs
      id: prepare
      shell: bash
      working-directory: ${{ inputs.working-directory }}
      env:
        INPUT_TEST: ${{ inputs.test }}
        INPUT_TEST_OPTIONS: ${{ inputs.test-options }}
        INPUT_CHECK: ${{ inputs.check }}
        INPUT_CHECK_OPTIONS: ${{ inputs.check-options }}
        INPUT_INSTALL_ONLY: ${{ inputs.install-only }}
        INPUT_WHEEL: ${{ inputs.wheel }}
      run: python3 "$GITHUB_ACTION_PATH/.github/action/main.py" prepare

    - name: Look for an earlier build
      id: cache
      if: steps.prepare.outputs.cache-key != ''
      uses: actions/cache/restore@v5
      with:
        key: ${{ steps.prepare.outputs.cache-key }}
        path: ${{ steps.prepare.outputs.cache-path }}

    - name: Install
      shell: bash
      working-directory: ${{ inputs.working-directory }}
      env:
        INPUT_TEST: ${{ inputs.test }}
        INPUT_TEST_OPTIONS: ${{ inputs.test-options }}
        INPUT_CHECK: ${{ inputs.check }}
        INPUT_INSTALL_ONLY: ${{ inputs.install-only }}
        INPUT_WHEEL: ${{ inputs.wheel }}
      run: python3 "$GITHUB_ACTION_PATH/.github/action/main.py" install

    # Not at the end of the job, where a lock that fails would prevent it.
    - name: Keep the build
      if: steps.prepare.outputs.cache-key != '' && steps.cache.outputs.cache-hit != 'true'
      uses: actions/cache/save@v5
      with:
        key: ${{ steps.prepare.outputs.cache-key }}
        path: ${{ steps.prepare.outputs.cache-path }}

    - name: Check and test
      shell: bash
      working-directory: ${{ inputs.working-directory }}
      env:
        INPUT_TEST: ${{ inputs.test }}
        INPUT_TEST_OPTIONS: ${{ inputs.test-options }}
        INPUT_CHECK: ${{ inputs.check }}
        INPUT_CHECK_OPTIONS: ${{ inputs.check-options }}
        INPUT_INSTALL_ONLY: ${{ inputs.install-only }}
        INPUT_WHEEL: ${{ inputs.wheel }}
        INPUT_RESULTS: ${{ inputs.results }}
      run: python3 "$GITHUB_ACTION_PATH/.github/action/main.py" run
