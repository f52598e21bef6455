# See docs/github-action.md.
name: Mettle sweep
description: Sweeps a system file with fresh seeds, keeps the trend between nights, and attaches the reports.
inputs:
  file:
    description: The system file.
    required: true
  hours:
    description: No run starts after this many hours.
    default: "1"
  arguments:
    description: Further flags of `mettle sweep`, separated by spaces.
    default: ""
  name:
    description: The name of the artifact and of the trend. Each sweep of a workflow needs its own.
    default: mettle
runs:
  using: composite
  steps:
    - name: Install mettle
      shell: bash
      run: '"$GITHUB_ACTION_PATH/install.sh"'
    - name: Restore the earlier nights
      uses: actions/cache/restore@v4
      with:
        path: ${{ runner.temp }}/${{ inputs.name }}/*.json
        key: ${{ inputs.name }}-nights-${{ github.run_id }}-${{ github.run_attempt }}
        restore-keys: ${{ inputs.name }}-nights-
    - name: Sweep
      shell: bash
      # As variables, the inputs cannot become part of the script.
      env:
        SYSTEM_FILE: ${{ inputs.file }}
        HOURS: ${{ inputs.hours }}
        ARGUMENTS: ${{ inputs.arguments }}
        RESULTS: ${{ runner.temp }}/${{ inputs.name }}
      run: '"$GITHUB_ACTION_PATH/sweep.sh"'
    - name: Save the nights
      uses: actions/cache/save@v4
      if: ${{ !cancelled() }}
      with:
        path: ${{ runner.temp }}/${{ inputs.name }}/*.json
        key: ${{ inputs.name }}-nights-${{ github.run_id }}-${{ github.run_attempt }}
    - name: Attach the reports
      uses: actions/upload-artifact@v4
      if: ${{ !cancelled() }}
      with:
        name: ${{ inputs.name }}
        overwrite: true
        path: ${{ runner.temp }}/${{ inputs.name }}
