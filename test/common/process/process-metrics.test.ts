import { expect, it } from 'vitest'
import { processMetrics } from '../../../src/common/process/process-metrics.js'

it('the only metric of the lag of the event loop is the one that needs no timer', async () => {
  const names = (await processMetrics().getMetricsAsJSON()).map(({ name }) => name)
  expect(names.filter((name) => name.includes('eventloop_lag'))).toEqual(['nodejs_eventloop_lag_seconds'])
  expect(names).toEqual(expect.arrayContaining(['nodejs_gc_duration_seconds', 'nodejs_heap_size_used_bytes']))
})
