import { getHeapStatistics } from 'node:v8'
import { limits } from '../common/base/limits.js'
import type { ClientCoreOptions } from './core-options.js'

// Each share is several times the size of what it admits. The rest is the program's, which also holds its refused calls.
const HEAP_BYTES_PER_WAITING_CALL = 16 * 1024
const HEAP_BYTES_PER_OPERATION = 64 * 1024
/** Keys are on the heap, and values beside it. */
const HEAP_BYTES_PER_WAITING_BYTE = 4

/** Returns the limits of a client, with queues that fit into the heap of this process. */
export function limitsForHeap(): Pick<ClientCoreOptions, 'limits' | 'openOperationsMax'> {
  // Bun does not use V8, so its figure is not such a limit.
  const heapBytes = process.versions.bun === undefined ? getHeapStatistics().heap_size_limit : Number.POSITIVE_INFINITY
  const share = (bytesEach: number): number => Math.floor(heapBytes / bytesEach)
  return {
    limits: {
      ...limits,
      clientRequestsWaitingMax: Math.min(limits.clientRequestsWaitingMax, share(HEAP_BYTES_PER_WAITING_CALL)),
      clientBytesWaitingMax: Math.min(limits.clientBytesWaitingMax, share(HEAP_BYTES_PER_WAITING_BYTE)),
    },
    openOperationsMax: share(HEAP_BYTES_PER_OPERATION),
  }
}
