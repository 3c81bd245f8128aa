import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { filesUnder, root } from './project.js'

const ESCAPE = '\u001b'

const read = (path: string) => readFileSync(join(root, path), 'utf8')

/** Runs a module with stdout piped, in an environment that otherwise suggests colour support. */
function pipedOutput(source: string, env: NodeJS.ProcessEnv = {}): string {
  return execFileSync(process.execPath, ['--input-type=module', '-e', source], {
    cwd: root,
    env: { TERM: 'xterm-256color', CI: 'true', ...env },
    encoding: 'utf8',
  })
}

describe('the piped output of npm scripts', () => {
  it('has no colour codes in benchmark tables', () => {
    const output = pipedOutput(`
      import { printTable } from './dist/bench/lib/report.js'
      printTable(['per second'], [[123]])`)
    expect(output).toMatch(/per second.*123/s)
    expect(output).not.toContain(ESCAPE)
  })

  it('has no table with the default colours of cli-table3, which ignores NO_COLOR', () => {
    const coloured = ['bench', 'docs/snippets', 'examples', 'jepsen-like-tests', 'test']
      .flatMap((folder) => filesUnder(folder, '.ts'))
      .filter((path) => /^import .*cli-table3/m.test(read(path)) && !read(path).includes('head: [], border: []'))
    expect(coloured).toEqual([])
  })

  it('sets NO_COLOR for other tools, unless FORCE_COLOR is set', () => {
    const source = `
      import { disableColorInPipes } from './tools/lib/color.mjs'
      disableColorInPipes()
      process.stdout.write(process.env.NO_COLOR ?? 'unset')`
    expect(pipedOutput(source)).toBe('1')
    expect(pipedOutput(source, { FORCE_COLOR: '1' })).toBe('unset')
  })
})

it('every benchmark program is reachable through an npm script', () => {
  const programs = filesUnder('bench', '.ts').filter((path) => !path.startsWith('bench/lib/'))
  const registered = [...read('tools/run.mjs').matchAll(/'(bench\/.+?)\.js'/g)].map(([, path]) => `${path}.ts`)
  expect(registered.toSorted()).toEqual(programs.toSorted())
})
