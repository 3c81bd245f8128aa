import { applyPatch, type Patch } from '../../model/entity/patch/apply.js'
import { diff, sizeOf } from '../../model/entity/patch/diff.js'
import type { SocketRequest } from './request.js'

interface PatchUpdate {
  /** The first patch replaces the whole value. */
  readonly patch: Patch
  readonly isReset?: boolean | undefined
}

/** Sends the changes of a view until the request ends. While the socket is congested, it skips to the newest value. */
export async function sendPatches(request: SocketRequest, updates: AsyncIterable<PatchUpdate>): Promise<void> {
  const sender = new PatchSender(request)
  try {
    for await (const update of updates) {
      await request.access.expectValid()
      sender.add(update)
    }
  } finally {
    sender.stop()
  }
}

class PatchSender {
  readonly #request: SocketRequest
  #latest: unknown
  /** What the client has after the patches sent so far. Null before the first. */
  #sent: { readonly value: unknown } | null = null
  #isSkipping = false
  #isReset = false
  #isStopped = false
  /** The size of the value when it was last measured, and that of the patches since. */
  #bytes = { measured: 0, added: 0 }

  constructor(request: SocketRequest) {
    this.#request = request
  }

  add({ patch, isReset = false }: PatchUpdate): void {
    this.#latest = applyPatch(this.#latest, patch)
    this.#isReset ||= isReset
    this.#trackMemory(patch)
    if (this.#isSkipping) return
    if (this.#request.session.wire.isCongested) {
      this.#isSkipping = true
      this.#request.whenWritable(() => this.#send(this.#patchFromSent()))
      return
    }
    // A new host of the entity starts with the whole value, most of which the client has.
    const isWhole = patch[0]?.op === 'replace' && patch[0].path === ''
    this.#send(isWhole ? this.#patchFromSent() : patch)
  }

  /** Withdraws a patch that is waiting, which must not follow the error that has ended the updates. */
  stop(): void {
    this.#isStopped = true
  }

  #patchFromSent(): Patch {
    if (this.#sent === null) return [{ op: 'replace', path: '', value: this.#latest }]
    return diff(this.#sent.value, this.#latest)
  }

  #send(patch: Patch): void {
    if (this.#isStopped) return
    if (patch.length > 0 || this.#isReset) this.#request.push({ body: patch, isReset: this.#isReset || undefined })
    this.#sent = { value: this.#latest }
    this.#isSkipping = false
    this.#isReset = false
  }

  /** Measures the value only when it may have doubled, so that the time follows the size of the patches. */
  #trackMemory(patch: Patch): void {
    this.#bytes.added += sizeOf(patch, Number.POSITIVE_INFINITY)
    if (this.#bytes.added < this.#bytes.measured) return
    this.#bytes = { measured: sizeOf(this.#latest, Number.POSITIVE_INFINITY), added: 0 }
    this.#request.hold(this.#bytes.measured)
  }
}
