import type { Completion } from '../../src/client/calls/call.js'
import { CallTracker } from '../../src/client/calls/call-tracker.js'
import type { WriteBody } from '../../src/common/protocol/write.js'

/**
 * Calls `listener` between the two phases of each commit across ranges, by any client of this process: a range has
 * locked its keys, and the commit has not been sent. Returns a function that ends this.
 */
export function onPrepared(listener: (batch: WriteBody) => void): () => void {
  const { createStep } = CallTracker.prototype
  CallTracker.prototype.createStep = function (call, body, completion) {
    const isPrepare = body.kind === 'write' && Boolean(body.transaction?.prepare)
    const resolve: Completion['resolve'] = (...answer) => {
      if (isPrepare) listener(call.body as WriteBody)
      completion.resolve(...answer)
    }
    return createStep.call(this, call, body, { ...completion, resolve })
  }
  return () => {
    CallTracker.prototype.createStep = createStep
  }
}
