import { expect, it } from 'vitest'
import type { Manifest } from '../../../src/platform/deploy/manifest.js'
import { taskProviders } from '../../../src/platform/deploy/release-history.js'
import { releasesToKeep } from '../../../src/platform/deploy/releases.js'

const withTasks = (...ids: string[]) => ({ tasks: ids.map((id) => ({ id })) }) as unknown as Manifest

it('an earlier release provides only the tasks that all later ones lack', () => {
  const manifests = new Map([
    [3, withTasks('charge@2', 'ship@1')],
    [2, withTasks('charge@1', 'ship@1')],
    [1, withTasks('charge@1')],
  ])
  expect([...taskProviders(manifests, [])]).toEqual([[2, ['charge@1']]])
})

const afterRollback = new Map([
  [3, withTasks('charge@3')],
  [4, withTasks('charge@1', 'charge@4')],
  [1, withTasks('charge@1')],
])

it('a release that was rolled back leaves its tasks to any other that has them', () => {
  expect([...taskProviders(afterRollback, [4])]).toEqual([
    [1, ['charge@1']],
    [4, ['charge@4']],
  ])
})

it('pruning keeps the release that can be started for a task, and the rolled-back one that alone has another', () => {
  const later = Array.from({ length: 30 }, (_, at) => [40 - at, withTasks('charge@3')] as const)
  expect(releasesToKeep(new Map([...later, ...afterRollback]), [4]).slice(20)).toEqual([4, 1])
})
