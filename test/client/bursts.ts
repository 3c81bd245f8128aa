import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'

const MAIN = fileURLToPath(new URL('burst-main.js', import.meta.url))

/** Tests that a client survives a burst of each of these kinds of call, which `burst-main.ts` defines. */
export function testBursts(kinds: readonly string[]): void {
  let cluster: ProcessCluster
  beforeAll(async () => {
    cluster = await ProcessCluster.start({ nodes: 1 })
  })
  afterAll(() => cluster.stop())

  it.each(kinds)('of 300,000 calls of %s at once, the last gets OVERLOADED, in a heap of 256 MiB', async (kind) => {
    const argv = ['--max-old-space-size=256', MAIN, cluster.endpoints[0]!, kind, '300000']
    const { stdout } = await promisify(execFile)(process.execPath, argv)
    expect(JSON.parse(stdout)).toEqual({ first: 'ok', last: 'OVERLOADED' })
  })
}
