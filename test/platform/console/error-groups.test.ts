import { expect, it } from 'vitest'
import { html } from '../../../src/platform/console/html.js'
import { errorsSection, latestErrorLink } from '../../../src/platform/console/pages/error-groups.js'
import type { ConsoleRequest } from '../../../src/platform/console/request.js'

const operation = { kind: 'task', type: '', name: 'charge@1' } as const

function groupOfAge(ageMs: number) {
  const last = { at: Date.now() - ageMs }
  const sample = { message: 'fetch failed', cause: 'Error: <b>refused</b>', stack: '' }
  return { id: 'a', operation, name: 'TypeError', line: 'pay.ts:7', count: 1, first: last, last, sample }
}

it.each([
  ['goes on', 5_000, />TypeError at pay.ts:7</],
  ['has stopped', 120_000, />TypeError at pay.ts:7, last 2 min \d+ s ago</],
])("an operation's link shows that its error %s", (_, ageMs, expected) => {
  expect(String(html`${latestErrorLink('shop', [groupOfAge(ageMs)], operation)}`)).toMatch(expected)
})

it('a group shows the cause of its error, as text', () => {
  const request = { oneOf: () => undefined } as unknown as ConsoleRequest
  const page = String(html`${errorsSection(request, 'shop', [groupOfAge(0)])}`)
  expect(page).toContain('Caused by Error: &lt;b&gt;refused')
})
