import { expect, it } from 'vitest'
import type { Manifest } from '../../../src/platform/deploy/manifest.js'
import { taskProviders } from '../../../src/platform/deploy/releases.js'

const withTasks = (...ids: string[]) => ({ tasks: ids.map((id) => ({ id })) }) as unknown as Manifest

it('an earlier release provides only the tasks that all later ones lack', () => {
  const manifests = new Map([
    [3, withTasks('charge@2', 'ship@1')],
    [2, withTasks('charge@1', 'ship@1')],
    [1, withTasks('charge@1')],
  ])
  expect([...taskProviders(manifests)]).toEqual([[2, ['charge@1']]])
})
