import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, vi } from 'vitest'
import { PrometheusHostMetrics } from '../../../src/app/process/monitoring/prometheus.js'
import { OperationStats } from '../../../src/app/runtime/base/operations.js'
import { realClock } from '../../../src/client/real-ports.js'
import { root } from '../../conventions/project.js'

it('the reference explains exactly the metrics that a host has', async () => {
  const namesIn = (text: string, pattern: RegExp) => [...text.matchAll(pattern)].map(([, name]) => name).sort()
  const reference = readFileSync(join(root, 'docs/reference/metrics.md'), 'utf8')
  const page = await new PrometheusHostMetrics('app', realClock).render()
  expect(namesIn(reference, /^\| `(holdfast_host_\w+)`/gm)).toEqual(namesIn(page, /^# TYPE (\w+)/gm))
})

it('scrapes succeed while the store hangs, and share one read', async () => {
  let nowMs = 0
  const setTimer = (_: number, action: () => void) => realClock.setTimer(1, action)
  const metrics = new PrometheusHostMetrics('app', { ...realClock, setTimer, monotonicMs: () => nowMs })
  const readStored = vi.fn(() => new Promise<never>(() => {}))
  metrics.setGaugeSource({ operations: new OperationStats(), sampleMemory: () => [['watchers', 3]], readStored })
  expect(await metrics.render()).toContain('holdfast_host_store_up{app="app"} 0')
  nowMs += 60_000
  expect(await metrics.render()).toContain('holdfast_host_watchers{app="app"} 3')
  expect(readStored).toHaveBeenCalledOnce()
})
