import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { connect } from '../../src/client/index.js'
import { startLocalCluster } from '../../src/testing/local-cluster.js'

function openHandles(): string[] {
  return process.getActiveResourcesInfo().filter((kind) => /TCP|Pipe|Server/.test(kind))
}

/** Returns the handles opened since `before`. Handles of earlier tests may have closed meanwhile. */
function openedSince(before: readonly string[]): string[] {
  const left = [...before]
  return openHandles().filter((kind) => {
    const at = left.indexOf(kind)
    if (at >= 0) left.splice(at, 1)
    return at < 0
  })
}

describe('a real cluster in a unit test', () => {
  // Other tests create temporary directories concurrently, so this test uses a parent directory of its own.
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-test-'))
  const { TMPDIR } = process.env

  beforeAll(() => {
    process.env.TMPDIR = folder
  })

  afterAll(() => {
    if (TMPDIR === undefined) delete process.env.TMPDIR
    else process.env.TMPDIR = TMPDIR
    const left = readdirSync(folder)
    rmSync(folder, { recursive: true })
    expect(left).toEqual([])
  })

  it('starts without options, and leaves no files or open ports', async () => {
    const handlesBefore = openHandles()
    let endpoints: readonly string[] = []
    {
      await using cluster = await startLocalCluster()
      endpoints = cluster.endpoints
      expect(endpoints).toHaveLength(3)
      await cluster.db.put('greeting', 'hello')
      const other = await connect({ endpoints })
      expect(await other.get('greeting')).toBe('hello')
      await other.close()
    }
    await expect(connect({ endpoints, timeout: 200 })).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await expect.poll(() => openedSince(handlesBefore), { timeout: 30_000 }).toEqual([])
  })

  it('has the requested number of nodes, and can be stopped twice', async () => {
    const cluster = await startLocalCluster({ nodes: 1 })
    expect(cluster.endpoints).toHaveLength(1)
    await cluster.db.put('a', 1)
    await Promise.all([cluster.stop(), cluster.stop()])
    await expect(cluster.db.get('a')).rejects.toBeDefined()
  })

  it('leaves no file if its process is killed, as after a test that timed out', async () => {
    const { href } = new URL('../../src/testing/local-cluster.js', import.meta.url)
    const start = `import('${href}').then(({ startLocalCluster }) => startLocalCluster({ nodes: 1 }))`
    const code = `${start}.then(() => process.kill(process.pid, 'SIGKILL'))`
    const child = spawn(process.execPath, ['--input-type=module', '-e', code], {
      stdio: ['ignore', 'ignore', 'inherit'],
    })
    expect(await once(child, 'exit')).toEqual([null, 'SIGKILL'])
    await expect.poll(() => readdirSync(folder), { timeout: 30_000 }).toEqual([])
  })

  it.each([0, 8, 1.5])('rejects a node count of %s', async (nodes) => {
    await expect(startLocalCluster({ nodes })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})
