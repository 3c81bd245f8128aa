// Runs Vitest as a contributor does, with this checkout's configuration, in a project that is small enough to compile
// in a second.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { ProjectFolder } from '../support/project-folder.js'
import { root } from './project.js'

const SUPPORT = ['bytes-equality', 'cases', 'expect-build', 'omissions-reporter', 'restore-globals', 'wait']
const COPIED = ['vitest.config.js', 'tools/lib', ...SUPPORT.map((name) => `test/support/${name}.ts`)]

/** Stands in for the checkout's build, which also generates code and bundles. */
const BUILD = `
import { spawnSync } from 'node:child_process'
process.exitCode = spawnSync(process.execPath, ['node_modules/typescript-native/bin/tsc'], { stdio: 'inherit' }).status`

const TSCONFIG = {
  compilerOptions: {
    module: 'nodenext',
    rootDir: '.',
    outDir: 'dist',
    sourceMap: true,
    skipLibCheck: true,
    types: ['node'],
  },
  include: ['src', 'test'],
}

/** The interface is not in the compiled file, so the lines of the two files differ. */
const sourceWith = (body: string) => `interface Unused {
  field: number
}
export function answer(): number {
  ${body}
}`

const testExpecting = (expected: number) => `import { expect, it } from 'vitest'
import { answer } from '../src/answer.js'
interface Unused {
  field: number
}
it('answers', () => {
  expect(answer()).toBe(${expected})
})
it('is in dist', () => {
  expect(import.meta.url).toMatch(/dist.test.answer.test.js$/)
})`

const TABLES = `import { describe, it } from 'vitest'
import { expensive, sampleSeeds } from './support/cases.js'
expensive(it).each(['a', 'b', 'c'])('case %s', () => {})
describe('a suite', () => {
  it.each(sampleSeeds([1, 2]))('seed %i', () => {})
})`

const project = new ProjectFolder()

beforeAll(() => {
  for (const path of COPIED) cpSync(join(root, path), join(project.path, path), { recursive: true })
  for (const folder of ['jepsen-like-tests', 'docs/snippets', 'examples']) {
    mkdirSync(join(project.path, folder), { recursive: true })
  }
  project.link('node_modules', join(root, 'node_modules'))
  project.write('package.json', '{ "type": "module" }')
  project.write('tsconfig.json', JSON.stringify(TSCONFIG))
  project.write('tools/run.mjs', BUILD)
  for (const tier of ['', '.slow', '.full']) project.write(`test/tables${tier}.test.ts`, TABLES)
})
beforeEach(() => {
  project.write('src/answer.ts', sourceWith('return 42'))
  project.write('test/answer.test.ts', testExpecting(42))
})
afterAll(() => project.remove())

/** Starts Vitest without the variables of the run that this test is part of. */
function startVitest(args: readonly string[], variables: NodeJS.ProcessEnv = {}) {
  const env = { PATH: process.env.PATH, NO_COLOR: '1', ...variables }
  const child = spawn(process.execPath, ['node_modules/vitest/vitest.mjs', ...args], { cwd: project.path, env })
  const vitest = { output: '', closed: once(child, 'close') }
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk) => {
      vitest.output += chunk
    })
  }
  onTestFinished(async () => {
    child.kill()
    await vitest.closed
  })
  return vitest
}

async function runVitest(args: readonly string[], variables: NodeJS.ProcessEnv = {}) {
  const vitest = startVitest(['run', ...args], variables)
  const [code] = await vitest.closed
  return { code, output: vitest.output }
}

describe('vitest run', () => {
  it.each([
    ['test/tables.test.ts', '5 passed (5)'],
    ['test/tables.slow.test.ts', '5 passed (5)'],
    ['test/tables.full.test.ts', '5 passed (5)'],
    ['test/tables.test.ts -t case.c', '1 passed | 4 skipped (5)'],
    ['test/answer.test.ts:9', '1 passed | 1 skipped (2)'],
  ])('%s reports %s', async (args, totals) => {
    const { code, output } = await runVitest(args.split(' '))
    expect(output).toContain(`Tests  ${totals}`)
    expect(output).not.toContain('Left')
    expect(code).toBe(0)
  })

  it.each([
    ['default', 4, 'Left 2 cases and 1 file to "npm test -- all", and 1 seed and 1 file to "npm test -- full"'],
    ['regular', 6, 'Left 1 file to "npm test -- all", and 1 seed and 1 file to "npm test -- full"'],
    ['all', 10, 'Left 2 seeds and 1 file to "npm test -- full"'],
  ])('in the tier %s runs %i tests, and says: %s', async (tier, passed, omissions) => {
    const { output } = await runVitest([], { HOLDFAST_TIER: tier })
    expect(output).toContain(`Tests  ${passed} passed`)
    expect(output).toContain(omissions)
  })

  it('tests the source as it is now, and points to its lines', async () => {
    project.write('src/answer.ts', sourceWith("throw new Error('no answer')"))
    const { code, output } = await runVitest(['test/answer.test.ts'])
    expect(output).toMatch(/no answer\n.* src\/answer\.ts:5:\d+\n.* test\/answer\.test\.ts:7:/s)
    expect(code).toBe(1)
  })

  it('runs no test if the build fails', async () => {
    project.write('src/answer.ts', sourceWith("return 'text'"))
    const { code, output } = await runVitest(['test/answer.test.ts'])
    expect(output).toMatch(/src\/answer\.ts.*TS2322.*The build has failed/s)
    expect(output).not.toContain('passed')
    expect(code).toBe(1)
  })
})

it('watch mode tests a fresh build after each change, and outlasts a build that fails', async () => {
  const vitest = startVitest(['watch', 'test/answer.test.ts'])
  const nextRun = async (): Promise<string> => {
    await expect.poll(() => vitest.output).toMatch(/(Waiting|Watching) for file changes/)
    const { output } = vitest
    vitest.output = ''
    return output
  }
  expect(await nextRun()).toContain('Tests  2 passed')

  project.write('src/answer.ts', sourceWith('return 43'))
  expect(await nextRun()).toContain('expected 43 to be 42')

  project.write('test/answer.test.ts', testExpecting(43))
  expect(await nextRun()).toContain('Tests  2 passed')

  project.write('src/answer.ts', sourceWith("return 'text'"))
  expect(await nextRun()).toContain('The build has failed')

  project.write('src/answer.ts', sourceWith('return 43'))
  expect(await nextRun()).toContain('Tests  2 passed')
})
