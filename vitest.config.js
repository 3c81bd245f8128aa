import { existsSync } from 'node:fs'
import { defineConfig } from 'vitest/config'
import { SHARED_PROCESS, TIERS, UNIT } from './tools/lib/tiers.mjs'

const tier = process.env.HOLDFAST_TIER ?? 'default'
if (!TIERS.includes(tier)) throw new Error(`HOLDFAST_TIER is '${tier}'; expected one of ${TIERS.join(', ')}`)

/** The glob that matches the compiled tests of a source file or folder. */
function toGlob(path) {
  if (!existsSync(new URL(path, import.meta.url))) throw new Error(`tools/lib/tiers.mjs lists a missing path: ${path}`)
  return path.endsWith('.ts') ? path.replace(/\.ts$/, '.js') : `${path}/**/*.test.js`
}

const shared = (tier === 'unit' ? UNIT : SHARED_PROCESS).map(toGlob)
const excluded = tier === 'unit' || tier === 'default' ? ['**/*.slow.test.js'] : []
const projects = [{ name: 'shared', include: shared, exclude: excluded, isolate: false }]
if (tier !== 'unit') projects.push({ name: 'isolated', include: ['**/*.test.js'], exclude: [...shared, ...excluded] })

// Tests run against the compiled JavaScript, which is what ships and where worker threads find their entry points.
export default defineConfig({
  test: {
    dir: 'dist',
    setupFiles: [
      'dist/test/support/bytes-equality.js',
      ...(process.env.HOLDFAST_FIRST_FAILURE === '1' ? ['dist/test/mutants/first-failure.js'] : []),
    ],
    // Vitest's default leaves one core idle, which is half of a small CI machine.
    maxWorkers: '100%',
    // The timeouts only catch hangs. A slow machine must never reach them.
    testTimeout: tier === 'full' ? 900_000 : 300_000,
    hookTimeout: 300_000,
    // Only test files go through Vitest's transformer. Node loads everything else natively, which is faster.
    server: { deps: { external: [/\/dist\/(?!.*\.test\.js$)/] } },
    coverage: {
      include: ['dist/src/**/*.js', 'dist/cli/**/*.js'],
      exclude: ['**/generated/**'],
      reporter: ['text-summary', 'lcov'],
    },
    projects: projects.map((test) => ({ extends: true, test })),
  },
})
