import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { growthBetween, readCensus } from '../../bench/lib/soak/heap-census.js'

const PROGRAM = fileURLToPath(new URL('../../bench/cluster/soak.js', import.meta.url))
const run = promisify(execFile)

it.runIf(process.platform === 'linux')(
  'the soak benchmark runs every scenario, and measures five processes',
  async () => {
    const { stdout } = await run(process.execPath, [PROGRAM, '--operations', '1000', '--concurrency', '16'])
    expect(stdout).toMatch(/│ 800 .*(│ [\d.]+ \/ [\d.]+ \/ [1-9]\d* \(-?\d+\) +){5}│/)
    expect(stdout).not.toMatch(/│ 0 +│\n/)
    expect(stdout).toContain('What grew most in 200 further operations')
    expect(stdout).toContain('no violations')
  },
)

it('a comparison of heap snapshots names the leaked objects and the field that retains them', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'holdfast-'))
  onTestFinished(() => rm(folder, { recursive: true }))
  const program = `
    class Visit { from = 'a'; to = 'b' }
    class Tracker {
      #visits = []
      add() { this.#visits.push(new Visit()) }
    }
    globalThis.tracker = new Tracker()
    for (const name of ['before', 'after']) {
      setImmediate(() => { for (let n = 0; n < 10_000; n++) tracker.add() })
      setImmediate(() => v8.writeHeapSnapshot(name))
    }`
  // The stack or a running optimization would be a shorter path to the array.
  await run(process.execPath, ['--no-opt', '--no-maglev', '--eval', program], { cwd: folder })
  const [largest] = growthBetween(await readCensus(join(folder, 'before')), await readCensus(join(folder, 'after')))
  expect(largest).toMatchObject({ type: 'Visit', count: 10_000, retainer: 'Tracker.#visits' })
})
