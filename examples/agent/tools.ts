// The agent's tools. They stand in for a shop's own systems. A visitor can talk the model into any input, so a real tool
// must check that the order is that visitor's.
import type { TaskContext } from 'holdfast/app'
import { z } from 'zod'

/** A model's request to run a tool. Its id is unique in the conversation. */
export const ToolCall = z.object({
  id: z.string(),
  tool: z.enum(['findOrder', 'readDeliveryLog', 'refund']),
  input: z.string(),
})
export type ToolCall = z.infer<typeof ToolCall>

export const tools = {
  findOrder: async (order: string, _: TaskContext) => `Order ${order}: one desk lamp, $49, delivered on Monday`,

  /** Returns 2 MB. */
  async readDeliveryLog(order: string, _: TaskContext) {
    const scans = Array.from({ length: 49_000 }, (_, at) => `scan ${at + 10_000} of order ${order}: parcel intact.`)
    return [...scans, 'The parcel was dropped at the depot.'].join('\n')
  },

  /** A step runs again if its host dies before the result is stored, so give this key to the payment provider. */
  async refund(order: string, { idempotencyKey, log }: TaskContext) {
    log.info('refunded', { order, idempotencyKey })
    return `Refunded $49 for order ${order}`
  },
}

export function needsApproval({ tool }: ToolCall): boolean {
  return tool === 'refund'
}
