// The two packages that are built from this source tree (decision 0075). A module is named by its path without an
// extension. `programs` are the modules that are loaded by their path, as by a worker thread, and so are not found through imports.

export const SDK = {
  name: 'holdfast',
  description: 'The Holdfast SDK: a replicated key-value store, tables, entities and workflows',
  exports: {
    '.': 'src/client/index',
    './app': 'src/app/index',
    './tables': 'src/client/tables/index',
    './browser': 'src/browser/index',
    './react': 'src/browser/react',
    './express-session': 'src/adapters/sessions/express',
    './fastify-session': 'src/adapters/sessions/fastify',
    './keyv': 'src/adapters/keyv',
    './langgraph': 'src/adapters/langgraph/index',
    './rate-limiter-flexible': 'src/adapters/rate-limiter-flexible',
  },
  programs: ['src/app/process/monitoring/server', 'src/app/process/subprocess/main', 'src/app/process/watchdog-worker'],
  files: ['proto/holdfast', 'src/app/raw.d.ts', 'src/browser/server-only.js'],
  /** A build for browsers fails if it reaches one of these. */
  serverOnly: ['.', './app', './tables'],
  /** Large packages that one option or function needs. It loads them on demand, and says what to install. */
  optionalPeers: ['prom-client'],
}

export const SERVER = {
  name: 'holdfast-server',
  description: 'The Holdfast server: the command line tool, nodes, runners, the console and test clusters',
  exports: { '.': 'src/server/index', './testing': 'src/testing/index' },
  programs: ['src/platform/runner/node/child/main'],
  // The Dockerfile and the Compose file build from the sources, and so work only in a checkout.
  files: [
    'assets',
    'cli/check-node.mjs',
    'cli/holdfast.mjs',
    'deploy/haproxy.cfg',
    'deploy/helm',
    'deploy/monitoring',
    'deploy/systemd',
    'ARCHITECTURE.md',
    'CHANGELOG.md',
    'SECURITY.md',
    'proto/README.md',
    'proto/socket.md',
    'proto/tuples.md',
    'proto/holdfast',
  ],
  optionalPeers: [],
}
