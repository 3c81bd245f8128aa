// Assigns test files to tiers and processes. CONTRIBUTING.md says when to run which tier.
// The patterns match compiled files, relative to dist.

const SLOW = '**/*.slow.test.js'
const NOT_SLOW = '**/!(*.slow).test.js'
const FULL = '**/*.full.test.js'
const EVERY_FILE = ['**/*.test.js']

/**
 * The checks of the project's conventions. They share processes only with each other, because their syntax trees of all
 * sources would slow down every garbage collection of later tests.
 */
export const CONVENTIONS = 'test/conventions/**/*.test.js'

/** Tests of pure modules, and the checks of the project's conventions. */
const UNIT = [
  'test/app/model/entity/**/*.test.js',
  'test/common/{access,base,range}/**/*.test.js',
  CONVENTIONS,
  'test/store/{kv,placement,raft}/**/*.test.js',
]

/** The files of each tier, and which cases of each sweep it runs. */
export const TIERS = {
  unit: { include: UNIT, exclude: [SLOW, FULL], sweeps: 'first' },
  default: { include: EVERY_FILE, exclude: [SLOW, FULL], sweeps: 'first' },
  slow: { include: EVERY_FILE, exclude: [NOT_SLOW], sweeps: 'first' },
  all: { include: EVERY_FILE, exclude: [FULL], sweeps: 'all' },
  full: { include: EVERY_FILE, exclude: [], sweeps: 'all' },
}

/**
 * Files that get a process of their own. All others share one process per core, because loading the code and warming up
 * the JIT compiler takes longer than most files' tests.
 */
export const ISOLATED = [
  // These run real clusters and other programs for a long time, so what a failed test leaves behind could disturb others.
  'jepsen-like-tests/**/*.{slow,full}.test.js',
  'test/{cli,common,deploy,packages,server,site}/**/*.{slow,full}.test.js',
  'test/app/{http,process}/*.{slow,full}.test.js',
  'test/platform/console/*.{slow,full}.test.js',
  // These change global state that Vitest cannot restore.
  'test/adapters/frameworks.slow.test.js',
  'test/app/http/tracing.test.js',
  'test/store/storage/leveldb-files.*.test.js',
  // This counts the objects on the heap, which takes minutes among those of other tests.
  'test/app/http/socket/uptime.full.test.js',
]
