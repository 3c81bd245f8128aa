import { runInThisContext } from 'node:vm'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { graph, task } from '../../../src/app/index.js'
import { simulate } from '../../../src/testing/index.js'

afterEach(() => void vi.restoreAllMocks())

/** Runs a task that fails once, as if its code were in `file` of a project in `directory`. */
async function failIn(directory: string, file: string): Promise<{ hash: string; stack: string | undefined }> {
  vi.spyOn(process, 'cwd').mockReturnValue(directory)
  const fail: () => never = runInThisContext('() => { throw new Error("on purpose") }', { filename: file })
  const charge = task('charge', { maxAttempts: 1 }, () => fail())
  const payment = graph('payment', { shards: 1, onFailure: 'fail' }, (w) => w.run(charge))
  const cluster = simulate({ seed: 1, nodes: 1 })
  const stack = await cluster.run(async () => {
    const host = await cluster.host({ name: 'shop', workflows: [payment], tasks: [charge] })
    const run = await host.start(payment, undefined, { id: 'a' })
    await expect(run.result()).rejects.toThrow('on purpose')
    const { steps } = await run.describe()
    return steps[0]!.failure?.stack
  })
  return { hash: cluster.hash, stack }
}

describe('a simulation in which a task throws', () => {
  it.each([
    ['an ES module', 'file://'],
    ['a CommonJS module', ''],
  ])('gives the same run in any directory, for %s', async (_, scheme) => {
    const outcomes = []
    for (const directory of ['/runtime', '/home/ada/projects/shop']) {
      outcomes.push(await failIn(directory, `${scheme}${directory}/src/charge.js`))
    }
    expect(outcomes[0]!.stack).toMatch(/^ {4}at (\w+ \()?src\/charge\.js:1/)
    expect(outcomes[1]).toEqual(outcomes[0])
  })

  it('restores the format of stack traces afterwards', async () => {
    const formatter = Error.prepareStackTrace
    await failIn('/ci', '/ci/src/charge.js')
    expect(Error.prepareStackTrace).toBe(formatter)
  })
})
