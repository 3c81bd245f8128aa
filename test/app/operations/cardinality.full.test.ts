import { expect, it } from 'vitest'
import { createHandler } from '../../../src/app/http/handler.js'
import { gatewayLimits } from '../../../src/app/http/limits.js'
import { type HttpDeps, HttpService } from '../../../src/app/http/service.js'
import { PrometheusHostMetrics } from '../../../src/app/process/monitoring/prometheus.js'
import { OperationStats } from '../../../src/app/runtime/base/operations.js'
import { realClock } from '../../../src/client/real-ports.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { authenticate, exposures } from './shop.js'

it('100,000 different paths and methods add no series to those of the first hundred', {
  timeout: 180_000,
}, async () => {
  const operations = new OperationStats()
  const metrics = new PrometheusHostMetrics('shop', realClock)
  metrics.setGaugeSource({ operations, sampleMemory: () => [], readStored: async () => [] })
  const run = <T>(_: unknown, action: () => T) => action()
  const deps = {
    app: { nowMs: () => 0 },
    clock: realClock,
    logger: silentLogger,
    limits: gatewayLimits,
    userCode: { runEntity: run, runHandler: run },
    operations,
    metrics,
  } as unknown as HttpDeps
  const handler = createHandler(new HttpService(deps, { authenticate, expose: exposures }))
  const headers = { authorization: 'Bearer authenticate:reject' }
  const requestOf = (n: number) => {
    const paths = [`/${n}`, `/till/${n}/report`, `/till/a/${n}`, `/-/runs/${n}`, `/till/a/report?${n}`]
    return new Request(`http://localhost${paths[n % paths.length]}`, { method: n % 7 ? 'GET' : `M${n}`, headers })
  }
  const send = async (from: number, to: number) => {
    for (let n = from; n < to; n++) await handler.fetch(requestOf(n))
  }
  const series = async () => (await metrics.render()).split('\n').map((line) => line.replace(/ \S+$/, ''))

  await send(0, 100)
  const first = await series()
  await send(100, 100_000)
  expect(await series()).toEqual(first)
  const requests = [...operations.tallies].filter(([{ kind }]) => kind === 'http')
  expect(requests.reduce((sum, [, { outcomes }]) => sum + outcomes.rejected, 0)).toBe(100_000)
})
