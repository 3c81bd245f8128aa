import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { root } from '../conventions/project.js'

function runOnNode(version: string, program: string, argument: string) {
  const pretend = `data:text/javascript,Object.defineProperty(process.versions, 'node', { value: '${version}' })`
  return spawnSync(process.execPath, ['--import', pretend, join(root, program), argument], { encoding: 'utf8' })
}

it.each(['cli/holdfast.mjs', 'tools/run.mjs'])('%s refuses a Node that is too old, and says what to do', (program) => {
  const stderr = expect.stringMatching(/needs Node 26\.1 or later, but .* is Node 24\.16\.0; install a later one/)
  expect(runOnNode('24.16.0', program, '--version')).toMatchObject({ status: 2, stdout: '', stderr })
})

it('refuses Node 26.0, whose statfs lacks the size of a block', () => {
  expect(runOnNode('26.0.0', 'cli/holdfast.mjs', '--version').status).toBe(2)
})

it.each(['26.1.0', '26.10.0', '28.0.0'])('holdfast runs on Node %s', (version) => {
  expect(runOnNode(version, 'cli/holdfast.mjs', '--version')).toMatchObject({ status: 0, stderr: '' })
})
