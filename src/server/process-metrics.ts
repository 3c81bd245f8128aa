import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks'
import { anonymousBytes } from '../store/storage/memory.js'
import type { NodeMetrics } from './metrics.js'

const collections: Readonly<Record<number, string>> = {
  [constants.NODE_PERFORMANCE_GC_MINOR]: 'minor',
  [constants.NODE_PERFORMANCE_GC_MAJOR]: 'major',
  [constants.NODE_PERFORMANCE_GC_INCREMENTAL]: 'incremental',
  [constants.NODE_PERFORMANCE_GC_WEAKCB]: 'weak_callbacks',
}

/** Entries of type gc have this property; Node's type definitions lack it. */
type Collection = PerformanceEntry & { readonly detail: { readonly kind: number } }

/** Collects metrics of the process until the returned function is called. */
export function watchProcess(metrics: NodeMetrics): () => void {
  const collected = metrics.addHistogram({
    name: 'gc_pause_seconds',
    help: 'Pauses for garbage collection',
    label: 'kind',
  })
  const observer = new PerformanceObserver((list) => {
    for (const { duration, detail } of list.getEntries() as Collection[]) {
      collected(collections[detail.kind] ?? 'other', duration / 1_000)
    }
  })
  observer.observe({ entryTypes: ['gc'] })
  metrics.addGauges({
    memory_bytes: { help: 'Memory of the process, by kind', label: 'kind', sample: memory },
    cpu_seconds: { help: 'Processor time of the process since it started', sample: processorSeconds },
  })
  return () => observer.disconnect()
}

function memory(): Record<string, number> {
  const { rss, heapTotal, heapUsed, external, arrayBuffers } = process.memoryUsage()
  const anonymous = anonymousBytes()
  const known = { rss, heap_total: heapTotal, heap_used: heapUsed, external, array_buffers: arrayBuffers }
  return anonymous === null ? known : { ...known, anonymous }
}

function processorSeconds(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000_000
}
