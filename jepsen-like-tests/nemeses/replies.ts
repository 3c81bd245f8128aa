import { ReplyProxy } from '../faults/reply-proxy.js'
import type { Nemesis } from './types.js'

const LOST_PERCENT = 20

/** Drops replies, so that clients retry requests that have already been applied and must not be applied again. */
export function replies(): Nemesis {
  let isActive = false
  return {
    name: 'replies',
    about: `${LOST_PERCENT} % of the replies to clients are lost, by cutting the connection before they are delivered`,
    family: 'network',
    whyUnsupported: async () => null,
    prepare: async ({ nodes, random, scope }) => {
      for (const node of nodes) {
        const shouldDrop = (): boolean => isActive && random() * 100 < LOST_PERCENT
        const proxy = await ReplyProxy.start({ target: node.advertise, shouldDrop })
        scope.defer('reply proxy', () => proxy.close())
        node.advertise = proxy.address
      }
    },
    inject: async () => {
      isActive = true
      return {
        description: `${LOST_PERCENT} % of replies lost`,
        heal: async () => {
          isActive = false
        },
      }
    },
  }
}
