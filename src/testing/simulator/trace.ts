const TEXTS_MAX = 1_000

/**
 * A rolling hash of all events in a simulation, used to verify determinism: the same seed and code must give the same
 * hash. With `keep`, the last events are also kept as text for debugging.
 */
export class Trace {
  #low = 0x811c9dc5
  #high = 0x9747b28c
  #events = 0
  readonly #keep: number
  readonly #recent: string[] = []
  /** Caches the hashes of endpoint names and event kinds, which are few and repeat often. */
  readonly #texts = new Map<string, number>()

  /** `keep` is the number of recent events to keep as text. Default 0. */
  constructor(options: { keep?: number } = {}) {
    this.#keep = options.keep ?? 0
  }

  get events(): number {
    return this.#events
  }

  /** 16 hex digits. */
  get hash(): string {
    return hex(this.#high) + hex(this.#low)
  }

  get last(): readonly string[] {
    return this.#recent
  }

  /** Adds an event. `endpoint` names where it happened, such as 'node 1' or 'client 2'. */
  event(atMs: number, endpoint: string, kind: string, ...fields: readonly (number | string | boolean | null)[]): void {
    this.#events++
    // Times are hashed as whole microseconds, which is precise enough and the same on every platform.
    this.#mixNumber(Math.round(atMs * 1000))
    this.#mixText(endpoint)
    this.#mixText(kind)
    for (const field of fields) {
      if (typeof field === 'number') this.#mixNumber(field)
      else this.#mixText(String(field))
    }
    if (this.#keep > 0)
      this.#remember(`${atMs.toFixed(3).padStart(11)} ${endpoint.padEnd(9)} ${kind} ${fields.join(' ')}`)
  }

  #remember(line: string): void {
    this.#recent.push(line)
    if (this.#recent.length > 2 * this.#keep) this.#recent.splice(0, this.#recent.length - this.#keep)
  }

  #mixNumber(value: number): void {
    this.#mix((value % 0x1_0000_0000) | 0)
    this.#mix(Math.floor(value / 0x1_0000_0000) | 0)
  }

  #mixText(text: string): void {
    let hash = this.#texts.get(text)
    if (hash === undefined) {
      hash = hashOf(text)
      if (this.#texts.size < TEXTS_MAX) this.#texts.set(text, hash)
    }
    this.#mix(hash)
  }

  #mix(word: number): void {
    this.#low = Math.imul(this.#low ^ word, 0x85ebca6b)
    this.#low ^= this.#low >>> 15
    this.#high = Math.imul(this.#high ^ this.#low ^ (word >>> 7), 0xc2b2ae35)
    this.#high ^= this.#high >>> 13
  }
}

function hashOf(text: string): number {
  let hash = text.length
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return hash
}

function hex(word: number): string {
  return (word >>> 0).toString(16).padStart(8, '0')
}
