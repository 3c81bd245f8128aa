import { availableParallelism } from 'node:os'
import { defineConfig } from 'vitest/config'
import { WAIT } from './dist/test/support/wait.js'
import { CONVENTIONS, ISOLATED, TIERS } from './tools/lib/tiers.mjs'

const tier = process.env.HOLDFAST_TIER ?? 'default'
if (!Object.hasOwn(TIERS, tier)) {
  throw new Error(`HOLDFAST_TIER is '${tier}'; expected one of ${Object.keys(TIERS).join(', ')}`)
}
const { include, exclude } = TIERS[tier]

// Tests run against the compiled JavaScript, which is what ships and where worker threads find their entry points.
const settings = {
  dir: 'dist',
  setupFiles: [
    'dist/test/support/bytes-equality.js',
    'dist/test/support/restore-globals.js',
    ...(process.env.HOLDFAST_FIRST_FAILURE === '1' ? ['dist/test/mutants/first-failure.js'] : []),
  ],
  execArgv: [
    // Simulations allocate many short-lived objects, so a larger young generation saves garbage collections.
    '--max-semi-space-size=64',
    // Tests run much code briefly, and leave no core to the optimizing compiler. Less inlining makes its work cheaper.
    '--max-inlined-bytecode-size-cumulative=100',
  ],
  // The timeouts only catch hangs. A slow machine must never reach them.
  testTimeout: tier === 'full' ? 900_000 : 300_000,
  hookTimeout: 300_000,
  expect: { poll: WAIT },
  // Only test files go through Vitest's transformer. Node loads everything else natively, which is faster.
  server: { deps: { external: [/\/dist\/(?!.*\.test\.js$)/] } },
}

const shared = { ...settings, name: 'shared', include, exclude: [...exclude, CONVENTIONS, ...ISOLATED], isolate: false }
const conventions = { ...settings, name: 'conventions', include: [CONVENTIONS], exclude, isolate: false }
const isolated = { ...settings, name: 'isolated', include: ISOLATED, exclude }

// Slow tests spend much of their time waiting for real elections and timeouts, so one more worker keeps the cores busy.
const spareWorkers = tier === 'unit' || tier === 'default' ? 0 : 1

export default defineConfig({
  test: {
    // The projects do not inherit this setting, because `--maxWorkers` could not override it there.
    maxWorkers: availableParallelism() + spareWorkers,
    coverage: {
      include: ['dist/src/**/*.js', 'dist/cli/**/*.js'],
      exclude: ['**/generated/**'],
      reporter: ['text-summary', 'lcov'],
    },
    projects: [conventions, shared, ...(tier === 'unit' ? [] : [isolated])].map((test) => ({ test })),
  },
})
