import { Child } from './child-process.js'

/** A new spare would compete for the CPU with the cold start that took the last one. */
const REFILL_DELAY_MS = 1_000
/** A save in `holdfast dev` takes longer than a cold start, because the release is first unpacked and checked. */
const DEVELOPMENT_REFILL_DELAY_MS = 2_500
/** Node.js reads these variables only when it starts, which a spare already has. */
const STARTUP_VARIABLE = /^(NODE_(?!ENV$)|UV_|SSL_CERT_|OPENSSL_|LD_|LANG$|LC_)/

/** Keeps processes that have already loaded the library, which is most of a cold start. */
export class SparePool {
  readonly #spares = new Set<Child>()
  readonly #refillDelayMs: number
  #size: number
  #timer: NodeJS.Timeout | undefined

  constructor(size: number, { isDevelopment }: { readonly isDevelopment?: boolean | undefined } = {}) {
    this.#refillDelayMs = isDevelopment ? DEVELOPMENT_REFILL_DELAY_MS : REFILL_DELAY_MS
    this.#size = size
    this.#refill()
  }

  /** Returns a process for an app with this environment: a spare if possible, and otherwise a new one. */
  take(env: Readonly<Record<string, string>>): Child {
    const startup = Object.entries(env).filter(([name]) => STARTUP_VARIABLE.test(name))
    const [spare] = this.#spares
    if (spare === undefined || startup.length > 0) return new Child(Object.fromEntries(startup))
    this.#remove(spare)
    return spare
  }

  async close(): Promise<void> {
    this.#size = 0
    clearTimeout(this.#timer)
    for (const spare of this.#spares) spare.kill('the runner stopped')
    await Promise.all([...this.#spares].map(({ exited }) => exited))
  }

  #remove(spare: Child): void {
    if (this.#spares.delete(spare)) this.#refillLater()
  }

  #refillLater(): void {
    this.#timer ??= setTimeout(() => this.#refill(), this.#refillDelayMs).unref()
  }

  #refill(): void {
    this.#timer = undefined
    try {
      while (this.#spares.size < this.#size) {
        const spare = new Child()
        this.#spares.add(spare)
        void spare.exited.then(() => this.#remove(spare))
      }
    } catch {
      // The machine cannot fork at the moment. If that lasts, starting a host will report it.
      this.#refillLater()
    }
  }
}
