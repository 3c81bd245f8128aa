import { afterAll, beforeAll, expect, it } from 'vitest'
import { consumer } from '../../../src/app/index.js'
import { keys } from '../../../src/app/model/entity/rows.js'
import { List } from '../../app/runtime/entities/fixtures.js'
import { Box, DEADLINE_MS, fails, TlsFixture, waiting } from './fixture.js'

const fixture = new TlsFixture()
let host: Awaited<ReturnType<TlsFixture['open']>>

beforeAll(async () => {
  await fixture.start(1, { prometheus: ['monitor'], ann: ['call:app/*'] })
  const db = await fixture.as('host-app')
  const retired = await fixture.open(db, { consumers: [consumer('audit', { source: Box }, () => {})] })
  await retired.close()
  host = await fixture.open(db, { modules: [Box, List, waiting, fails], metrics: '127.0.0.1:0' })
})
afterAll(() => fixture.clear())

it("a host's metrics require the monitor permission, and a host", async () => {
  expect(await fixture.https('client', host.metricsUrl!)).toMatchObject({ status: 401 })
  expect(await fixture.https('user-ann', host.metricsUrl!)).toMatchObject({ status: 403 })
  expect(fixture.logged('access denied')).toContainEqual(
    expect.objectContaining({ reason: 'the user ann lacks the permission monitor' }),
  )
  await expect(fixture.open(fixture.root, { metrics: '127.0.0.1:0' })).rejects.toThrow('only hosts have metrics')
})

it('a host reports calls, tasks, and stored work that needs attention', async () => {
  await host.start(waiting, true)
  await host.entity(List, 'c').ring('bomb', 0)
  await host.entity(List, 'a').tell('b', 'reject', [1, 2])
  await host.entity(List, 'large').add('x'.repeat(500_000))
  for (const id of ['a', 'b', 'c']) await host.entity(Box, id).add()
  await fixture.root.put(keys.index({ app: 'app', type: 'list', number: 0 }, 'suspended', 'not in memory'), null)
  const expected = [
    'calls_total{kind="command",type="box",name="add",outcome="ok"} 3',
    'calls_total{kind="command",type="list",name="reject",outcome="rejected"} 2',
    'requests_total{type="box",code="OK"} 3',
    'request_seconds_count{type="box"} 3',
    'entities{type="box"} 3',
    'task_attempts_total{task="fails@1",outcome="failed"} 1',
    'runs_stuck{workflow="waiting"} 1',
    'dead_letters{type="list"} 2',
    'large_entities{type="list"} 1',
    'failing_timers{type="list"} 1',
    'suspended_entities{type="list"} 1',
    'consumer_lag_commits{consumer="audit"} 3',
  ]
  const missing = async () => {
    const page = (await fixture.https('user-prometheus', host.metricsUrl!)).body.replace(/app="app",|,app="app"/g, '')
    return expected.filter((line) => !page.includes(`holdfast_host_${line}\n`))
  }
  await expect.poll(missing, { timeout: DEADLINE_MS / 3, interval: 500 }).toEqual([])
})
