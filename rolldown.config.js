// Bundles the command line tool: without it `holdfast start` spends a fifth of its processor time on loading three hundred small modules
// (docs/internals/decisions/0075-two-packages.md).
export default {
  input: {
    main: 'cli/main.ts',
    // Worker threads, loaded from the folder of the module that starts them.
    'sync-worker': 'src/store/storage/sync-worker.ts',
    'reflection-worker': 'src/server/api/reflection-worker.ts',
  },
  // Packages stay external, except for the helpers that the bundler itself imports, which are not installed.
  external: (id) => !/^([./]|@oxc-project\/runtime\/)/.test(id),
  platform: 'node',
  // Users' tools parse the packages again, and SWC under Jest refuses `using` by default.
  transform: { target: 'es2025' },
  output: {
    dir: 'dist/holdfast',
    chunkFileNames: '[name].js',
    cleanDir: true,
    comments: false,
    sourcemap: true,
    sourcemapExcludeSources: true,
  },
}
