import { makeRoom, type ServiceState, type Upload } from '../exchange.js'

/** A named caller's socket that holds less than this is not closed to make room for other requests. */
const DROPPABLE_BYTES_MIN = 64 * 1024

/** Counts what one socket holds, toward its own limit and that of the service. */
export class SocketMemory {
  /** Such a socket may be closed however little it holds, because one client can open thousands. */
  isAnonymous = false
  readonly #shared: ServiceState
  readonly #onDropped: () => void
  #bytes = 0
  /** Set while the socket holds so much that it is treated like a slow upload. */
  #upload: Upload | null = null

  constructor(shared: ServiceState, onDropped: () => void) {
    this.#shared = shared
    this.#onDropped = onDropped
  }

  get isExhausted(): boolean {
    return this.#bytes > 2 * this.#shared.limits.socketBytesMax
  }

  /** Whether the socket may take on more work. Other sockets that hold more may be closed for it. */
  hasRoom(): boolean {
    return this.#bytes <= this.#shared.limits.socketBytesMax && makeRoom(this.#shared, this.#upload)
  }

  set(bytes: number): void {
    const { uploads, clock } = this.#shared
    this.#shared.heldBytes += bytes - this.#bytes
    this.#bytes = bytes
    if (bytes >= (this.isAnonymous ? 1 : DROPPABLE_BYTES_MIN)) {
      this.#upload ??= { startedMs: clock.monotonicMs(), bytes, drop: this.#onDropped }
      this.#upload.bytes = bytes
      uploads.add(this.#upload)
    } else if (this.#upload !== null) {
      uploads.delete(this.#upload)
      this.#upload = null
    }
  }
}
