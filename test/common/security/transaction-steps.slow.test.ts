import { afterAll, beforeAll, expect, it } from 'vitest'
import { type StepFailedError, workflow } from '../../../src/app/index.js'
import { TlsFixture } from './fixture.js'

const fixture = new TlsFixture()
const count = workflow('count', { shards: 1 }, (ctx, prefix: string) =>
  ctx
    .transaction('count', { maxAttempts: 1 }, (tx) => tx.increment([prefix, 'n']))
    .catch(({ code, mayHaveBeenApplied }: StepFailedError) => ({ code, mayHaveBeenApplied })),
)
let host: Awaited<ReturnType<TlsFixture['open']>>

beforeAll(async () => {
  await fixture.start(1, {})
  await fixture.root.auth.putRole('app', ['host:app', 'read:["mine",*]', 'write:["mine",*]'])
  await fixture.root.cluster.split(['mine'])
  host = await fixture.open(await fixture.as('host-app'), { modules: [count] })
})
afterAll(() => fixture.clear())

it('a transaction step needs only the permissions of a host, and those for its own keys', async () => {
  expect(await host.invoke(count, 'mine')).toBeUndefined()
  expect(await fixture.root.get(['mine', 'n'])).toBe(1)
})

it('a transaction step fails without an effect if its host may not write a key', async () => {
  expect(await host.invoke(count, 'theirs')).toEqual({ code: 'PERMISSION_DENIED', mayHaveBeenApplied: false })
  expect(await fixture.root.get(['theirs', 'n'])).toBeUndefined()
})
