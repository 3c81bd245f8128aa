import type { NodeId } from '../../../common/base/ids.js'
import type { Reply, ReplySink } from '../../../common/protocol/requests.js'
import type { PeerMessage, PeerTransport } from './ports.js'

/**
 * Collects what the node sends at the end of a main loop iteration, so that each peer and each client connection gets a
 * single batch. For speed, the maps are replaced instead of cleared (bench/README.md, "Hot paths").
 */
export class StoreOutbox {
  #messages = new Map<NodeId, PeerMessage[]>()
  #replies = new Map<ReplySink, Reply[]>()
  #replyFlushes = 0

  /** How often replies have been sent. */
  get replyFlushes(): number {
    return this.#replyFlushes
  }

  message(to: NodeId, message: PeerMessage): void {
    const list = this.#messages.get(to)
    if (list === undefined) this.#messages.set(to, [message])
    else list.push(message)
  }

  get hasMessages(): boolean {
    return this.#messages.size > 0
  }

  reply(sink: ReplySink, reply: Reply): void {
    const list = this.#replies.get(sink)
    if (list === undefined) this.#replies.set(sink, [reply])
    else list.push(reply)
  }

  flushMessages(transport: PeerTransport): void {
    if (this.#messages.size === 0) return
    for (const [to, messages] of this.#messages) transport.send(to, messages)
    this.#messages = new Map()
  }

  flushReplies(): void {
    if (this.#replies.size === 0) return
    for (const [sink, replies] of this.#replies) sink.replies(replies)
    this.#replies = new Map()
    this.#replyFlushes++
  }
}
