/**
 * Tells whether the NaN that a reducer stores comes from a missing field, as in `line.quantity++` (decision 0260). A state
 * may hold NaN, so any other explanation counts in the reducer's favour.
 */
export class NaNOrigin {
  readonly #event: unknown
  /** The keys under which the reducer has found nothing, and to which it has given no value since. */
  #missingKeys: Set<unknown> | null = null
  #hasWrittenNaN = false
  #hasReadStoredNaN = false

  constructor(event: unknown) {
    this.#event = event
  }

  /** `value` is undefined or NaN. */
  onRead(key: unknown, value: unknown): void {
    if (value === undefined) {
      this.#missingKeys ??= new Set()
      this.#missingKeys.add(key)
    } else if (!this.#hasWrittenNaN) {
      this.#hasReadStoredNaN = true
    }
  }

  onWrite(key: unknown, value: unknown): void {
    if (Number.isNaN(value)) this.#hasWrittenNaN = true
    else this.#missingKeys?.delete(key)
  }

  /** Returns the missing key that explains a NaN, or null. */
  missingKey(): string | null {
    if (!this.#missingKeys?.size || this.#hasReadStoredNaN) return null
    if (!containsNaN(this.#event)) return String([...this.#missingKeys].at(-1))
    // This spares the next NaN another search of the event.
    this.#missingKeys = null
    return null
  }
}

function containsNaN(event: unknown): boolean {
  const values = new Set([event])
  for (const value of values) {
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) continue
    const parts = value instanceof Map || value instanceof Set ? value.values() : Object.values(value)
    for (const part of parts) values.add(part)
  }
  return values.has(Number.NaN)
}
