import { deadLetterKey } from '../../model/entity/message.js'
import type { DeadLetterMessage, RowWrite } from '../../model/entity/rows.js'
import { encode } from '../../model/entity/values.js'
import { type DeadLetterRequest, failureOf, type HostReply, type Respond, unavailable } from '../base/messages.js'
import type { ActiveEntity } from './services.js'

/** Resends and discards the dead letters of one sender. Each is removed once, however many requests name it. */
export class DeadLetterRepairs {
  readonly #sender: ActiveEntity
  /** The dead letters that are locked, from the read of their row until its deletion is committed. */
  readonly #locked = new Set<string>()

  constructor(sender: ActiveEntity) {
    this.#sender = sender
  }

  get isIdle(): boolean {
    return this.#locked.size === 0
  }

  serve(request: DeadLetterRequest, respond: Respond): void {
    const sender = this.#sender
    const { shard } = sender
    const name = `${request.revision}.${request.position}`
    if (this.#locked.has(name)) return respond(unavailable('another request for this dead letter is in progress'))
    this.#locked.add(name)
    const finish = (reply: HostReply) =>
      shard.afterConfirmedCommit(() => {
        this.#locked.delete(name)
        respond(reply)
      })
    const key = deadLetterKey(sender.key, request)
    shard.read(() => shard.host.ports.db.get<DeadLetterMessage>(key), {
      done: (stored) => sender.whenLoaded(() => finish(this.#remove(request, stored, { key, value: null }))),
      failed: (error) => finish(failureOf(error)),
    })
  }

  #remove({ op }: DeadLetterRequest, stored: DeadLetterMessage | undefined, deletion: RowWrite): HostReply {
    const reply: HostReply = { type: 'outcomes', outcomes: [encode({ reply: stored !== undefined })] }
    if (stored === undefined) return reply
    if (op === 'resend') return this.#sender.resendMessage(stored.message, deletion) ?? reply
    this.#sender.shard.commits.add([deletion])
    return reply
  }
}
