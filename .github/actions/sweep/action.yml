# See docs/ci.md.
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
  shard:
    description: The number of this shard, from 1. It needs the action `build` in an earlier job, and `merge` in a later one.
    default: ""
  shards:
    description: The number of shards.
    default: ""
runs:
  using: composite
  steps:
    - name: Download the shared mettle
      uses: actions/download-artifact@v8
      if: ${{ inputs.shard != '' }}
      with:
        name: mettle-program
        path: ${{ runner.temp }}/mettle-program
    - name: Install mettle
      shell: bash
      run: '"$GITHUB_ACTION_PATH/install.sh"'
    - name: Restore the earlier nights
      uses: actions/cache/restore@v6
      if: ${{ inputs.shard == '' }}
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
        SHARD: ${{ inputs.shard }}
        SHARDS: ${{ inputs.shards }}
        RESULTS: ${{ runner.temp }}/${{ inputs.name }}
      run: '"$GITHUB_ACTION_PATH/sweep.sh"'
    - name: Save the nights
      uses: actions/cache/save@v6
      if: ${{ !cancelled() && inputs.shard == '' }}
      with:
        path: ${{ runner.temp }}/${{ inputs.name }}/*.json
        key: ${{ inputs.name }}-nights-${{ github.run_id }}-${{ github.run_attempt }}
    - name: Attach the reports
      uses: actions/upload-artifact@v7
      if: ${{ !cancelled() && inputs.shard == '' }}
      with:
        name: ${{ inputs.name }}
        overwrite: true
        path: ${{ runner.temp }}/${{ inputs.name }}
    # Also after a timeout, so that the merge has the runs so far.
    - name: Attach the shard
      uses: actions/upload-artifact@v7
      if: ${{ always() && inputs.shard != '' }}
      with:
        name: ${{ inputs.name }}-shard-${{ inputs.shard }}
        overwrite: true
        path: ${{ runner.temp }}/${{ inputs.name }}/reports
