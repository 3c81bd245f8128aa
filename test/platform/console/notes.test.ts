import { describe, expect, it } from 'vitest'
import type { RunDescription } from '../../../src/app/index.js'
import { APP_FORMAT, LIBRARY_VERSION } from '../../../src/common/base/library.js'
import { type Content, html } from '../../../src/platform/console/html.js'
import { waitsNote } from '../../../src/platform/console/pages/run-function.js'
import { upgradeNote } from '../../../src/platform/console/upgrades.js'

const textOf = (content: Content) => String(html`${content}`).replace(/<[^>]*>/g, '')

describe('the note on an upgrade', () => {
  const shop = (format: number | undefined, ...versions: string[]) => [{ app: 'shop', format, versions }]
  const MIXED = `These versions of Holdfast are running: 0.7.0, ${LIBRARY_VERSION}.`

  it.each([
    ['the nodes differ', [LIBRARY_VERSION, '0.7.0'], [], MIXED],
    ['the hosts are behind the nodes', [LIBRARY_VERSION], shop(APP_FORMAT - 1, '0.7.0'), MIXED],
    ['only the console is upgraded', ['0.7.0'], shop(APP_FORMAT - 1, '0.7.0'), MIXED],
    [
      'only finalizing is left',
      [LIBRARY_VERSION],
      shop(APP_FORMAT - 1, LIBRARY_VERSION),
      'holdfast app finalize-upgrade shop',
    ],
  ])('is shown if %s', (_, nodes, apps, text) => {
    expect(textOf(upgradeNote(nodes, apps))).toContain(text)
  })

  it.each([
    ['all is finalized', [LIBRARY_VERSION], shop(APP_FORMAT, LIBRARY_VERSION)],
    ['a node and an app cannot be read', [LIBRARY_VERSION, undefined], shop(undefined)],
  ])('is left out if %s', (_, nodes, apps) => {
    expect(upgradeNote(nodes, apps)).toBeNull()
  })
})

it.each([
  ['step', 'running', 'post is running.'],
  ['step', 'stuck', 'post was interrupted, and runs again once the function goes on.'],
  ['task', 'stuck', 'post is running.'],
])('an open %s of a function that is %s is described as: %s', (type, status, text) => {
  const steps = [
    { name: 'deliver', type: 'function', status },
    { name: 'post', type, status: 'running' },
  ]
  expect(textOf(waitsNote({ status, steps } as unknown as RunDescription))).toBe(text)
})
