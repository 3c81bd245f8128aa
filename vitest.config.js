import { availableParallelism } from 'node:os'
import { join, relative } from 'node:path'
import { pathToFileURL } from 'node:url'
import { configDefaults, defineConfig } from 'vitest/config'
import { BaseSequencer, parseCLI } from 'vitest/node'
import { CompiledTests } from './tools/lib/compiled-tests.mjs'
import { ALONE, CODECS, CONVENTIONS, findTestFiles, ISOLATED, LONGEST, selectTests, TIERS } from './tools/lib/tiers.mjs'

const root = import.meta.dirname

const { filter, options } = parseCLI(['vitest', ...process.argv.slice(2)], { allowUnknownOptions: true })
const filters = filter.map((each) => each.replace(/:\d+$/, ''))
const { tier, cases } = selectTests({ filters, title: options.testNamePattern, tier: process.env.HOLDFAST_TIER })
const { include } = TIERS[tier]
const exclude = [...TIERS[tier].exclude, ...configDefaults.exclude]

const compiledTests = new CompiledTests(root)
if (process.env.TEST_SKIP_BUILD !== '1') await compiledTests.buildOrThrow()

// These modules exist only after the build.
const importSupport = (name) => import(pathToFileURL(join(root, 'dist/test/support', name)).href)
const { WAIT } = await importSupport('wait.js')
const { OmissionsReporter } = await importSupport('omissions-reporter.js')

// Node reads the certificates of this variable whenever it starts, which slows it down, and the tests
// start many processes. Outside the full tier, only test/packages uses the network, and it restores the variable.
const extraCerts = { NODE_EXTRA_CA_CERTS: '', TEST_EXTRA_CA_CERTS: process.env.NODE_EXTRA_CA_CERTS ?? '' }

const settings = {
  env: { HOLDFAST_TIER: tier, ...(tier !== 'full' && extraCerts) },
  // Projects do not inherit this from the root, and by default leave one core idle.
  maxWorkers: availableParallelism(),
  provide: { cases },
  setupFiles: [
    'dist/test/support/bytes-equality.js',
    'dist/test/support/expect-build.js',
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
  server: { deps: { external: [/\/dist\//] } },
}

const shared = {
  ...settings,
  name: 'shared',
  include,
  exclude: [...exclude, CONVENTIONS, ...ISOLATED, ...ALONE],
  isolate: false,
}
const conventions = { ...settings, name: 'conventions', include: [CONVENTIONS], exclude, isolate: false }
const isolated = { ...settings, name: 'isolated', include: ISOLATED, exclude: [...exclude, ...ALONE] }
const withoutAddon = {
  ...settings,
  name: 'without-addon',
  include: CODECS,
  exclude,
  isolate: false,
  env: { ...settings.env, MSGPACKR_NATIVE_ACCELERATION_DISABLED: 'true' },
}
const alone = { ...settings, name: 'alone', include: ALONE, exclude, maxWorkers: 1, sequence: { groupOrder: 1 } }

/** Adds to the reporters of any run, including one that chooses its own with `--reporter`. */
const reportOmissions = {
  name: 'holdfast:report-omissions',
  configureVitest({ vitest }) {
    vitest.config.reporters.push(
      new OmissionsReporter(vitest, { filters, matchingFiles: findTestFiles(root, filters) }),
    )
  },
}

/** Starts the longest files of each project first. The projects stay apart, because only files of one share a process. */
class LongestFirstSequencer extends BaseSequencer {
  async sort(files) {
    const rankOf = ({ moduleId }) => {
      const rank = LONGEST.indexOf(relative(root, moduleId))
      return rank === -1 ? LONGEST.length : rank
    }
    const sorted = await super.sort(files)
    return sorted.sort((a, b) => a.project.name.localeCompare(b.project.name) || rankOf(a) - rankOf(b))
  }
}

// Every run has the first project, so the plugins that must run once go there.
const projects = [
  { test: conventions, plugins: [compiledTests.loadPlugin(), compiledTests.watchPlugin(), reportOmissions] },
  { test: shared, plugins: [compiledTests.loadPlugin()] },
  ...(tier === 'unit' ? [] : [isolated, withoutAddon].map((test) => ({ test, plugins: [compiledTests.loadPlugin()] }))),
  ...(tier === 'full' ? [{ test: alone, plugins: [compiledTests.loadPlugin()] }] : []),
]

export default defineConfig({
  // A build must not start another run.
  server: { watch: { ignored: [join(root, 'dist', '**'), '**/generated/**'] } },
  test: {
    // Vitest does not see what the tests import, because Node loads it. So a change to any source repeats all of them.
    forceRerunTriggers: [join(root, '**/!(*.test).{ts,proto}')],
    sequence: { sequencer: LongestFirstSequencer },
    coverage: {
      include: ['dist/src/**/*.js', 'dist/cli/**/*.js'],
      exclude: ['**/generated/**'],
      reporter: ['text-summary', 'lcov'],
    },
    // A project that extends this file would load it again, and so build again.
    projects: projects.map((project) => ({ ...project, extends: false })),
  },
})
