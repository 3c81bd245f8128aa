import { expect, it } from 'vitest'
import { expectOneRelease } from '../../cli/admin/releases.js'
import type { NodeReport } from '../../src/client/status.js'

const clusterOf = (versions: readonly (string | undefined)[]) => ({
  nodes: versions.map((softwareVersion, at) => ({ id: at + 1, softwareVersion }) as NodeReport),
})

it('finalize-upgrade does not report success while a node runs the previous release', () => {
  expect(() => expectOneRelease(clusterOf(['0.10.0', '0.9.0', '0.10.0']))).toThrow(
    'node 2 runs an older release, 0.9.0, so nothing was finalized; upgrade it to 0.10.0 first',
  )
})

it('finalize-upgrade does not report success before any node has been upgraded', () => {
  expect(() => expectOneRelease(clusterOf(['0.9.0', '0.9.0']), '0.10.0')).toThrow('upgrade it to 0.10.0 first')
})

it.each([
  ['one release', ['0.7.0', '0.7.0']],
  ['two patch releases', ['0.7.1', '0.7.0']],
  ['a node that does not answer', ['0.7.0', undefined]],
])('finalize-upgrade leaves a cluster with %s to the check of its format', (_, versions) => {
  expect(() => expectOneRelease(clusterOf(versions), '0.7.0')).not.toThrow()
})
