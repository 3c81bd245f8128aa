import { mkdir, mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, it } from 'vitest'
import type { Network } from '../network/types.js'
import { startTestCluster } from '../runner/cluster.js'
import { Scope, UsageError } from '../runner/command.js'

const scope = new Scope()
afterEach(() => scope.close())

it('a run rejects an output directory that another run has used, and leaves it unchanged', async () => {
  const out = await mkdtemp(join(tmpdir(), 'holdfast-jepsen-'))
  await mkdir(join(out, 'data', 'node-1'), { recursive: true })
  const options = { scope, out, nodes: 3, network: {} as Network, nemeses: [], splitAt: [], random: () => 0 }
  await expect(startTestCluster(options)).rejects.toThrow(UsageError)
  await scope.close()
  expect(await readdir(join(out, 'data'))).toEqual(['node-1'])
  await rm(out, { recursive: true })
})
