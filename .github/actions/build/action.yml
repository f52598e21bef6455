# See docs/ci.md.
name: Mettle build
description: Builds `mettle` once for all shards of a sweep, which can be merged only if they ran the same executable.
runs:
  using: composite
  steps:
    - name: Install mettle
      shell: bash
      run: '"$GITHUB_ACTION_PATH/../sweep/install.sh"'
    - name: Find it
      id: find
      shell: bash
      run: |
        path=$(command -v mettle)
        echo "path=$path" >>"$GITHUB_OUTPUT"
    - name: Share it
      uses: actions/upload-artifact@v7
      with:
        name: mettle-program
        overwrite: true
        if-no-files-found: error
        path: ${{ steps.find.outputs.path }}
