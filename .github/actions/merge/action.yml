# See docs/ci.md.
name: Mettle merge
description: Merges the shards of a sweep into one page, and keeps the trend between nights. Fails unless every shard has passed.
inputs:
  name:
    description: The name that the shards were given. It is also that of the artifact and of the trend.
    default: mettle
runs:
  using: composite
  steps:
    - name: Download the shared mettle
      uses: actions/download-artifact@v8
      with:
        name: mettle-program
        path: ${{ runner.temp }}/mettle-program
    - name: Install mettle
      shell: bash
      run: '"$GITHUB_ACTION_PATH/../sweep/install.sh"'
    - name: Restore the earlier nights
      uses: actions/cache/restore@v6
      with:
        path: ${{ runner.temp }}/${{ inputs.name }}/*.json
        key: ${{ inputs.name }}-nights-${{ github.run_id }}-${{ github.run_attempt }}
        restore-keys: ${{ inputs.name }}-nights-
    # The checkpoints name their reports by path, so each shard returns to where it was written.
    - name: Download the shards
      uses: actions/download-artifact@v8
      with:
        pattern: ${{ inputs.name }}-shard-*
        merge-multiple: true
        path: ${{ runner.temp }}/${{ inputs.name }}/reports
    - name: Merge
      shell: bash
      env:
        RESULTS: ${{ runner.temp }}/${{ inputs.name }}
      run: '"$GITHUB_ACTION_PATH/../sweep/sweep.sh" merge'
    - name: Save the nights
      uses: actions/cache/save@v6
      if: ${{ !cancelled() }}
      with:
        path: ${{ runner.temp }}/${{ inputs.name }}/*.json
        key: ${{ inputs.name }}-nights-${{ github.run_id }}-${{ github.run_attempt }}
    - name: Attach the reports
      uses: actions/upload-artifact@v7
      if: ${{ !cancelled() }}
      with:
        name: ${{ inputs.name }}
        overwrite: true
        path: ${{ runner.temp }}/${{ inputs.name }}
