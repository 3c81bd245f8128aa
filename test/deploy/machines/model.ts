/** What visitors may see of one counter, if calls are linearizable and every command runs exactly once. */
export class CounterModel {
  readonly id: string
  readonly violations: string[] = []
  readonly #drawn = new Set<number>()
  #started = 0
  #highestSeen = 0
  #watched = 0

  constructor(id: string) {
    this.id = id
  }

  get isWatchCurrent(): boolean {
    return this.#watched >= this.#highestSeen
  }

  async draw(call: () => Promise<number>): Promise<void> {
    const min = this.#highestSeen + 1
    this.#started++
    const number = await call()
    this.#check('a command', number, min)
    if (this.#drawn.has(number)) this.violations.push(`${this.id}: two commands got ${number}`)
    this.#drawn.add(number)
  }

  async read(call: () => Promise<number>): Promise<void> {
    const min = this.#highestSeen
    this.#check('a read', await call(), min)
  }

  /** A watch may lag, but never goes back. */
  onWatched(count: number): void {
    this.#check('a watch', count, this.#watched)
    this.#watched = count
  }

  #check(what: string, value: number, min: number): void {
    const isPossible = value >= min && value <= this.#started
    if (!isPossible) this.violations.push(`${this.id}: ${what} got ${value}, expected ${min} to ${this.#started}`)
    this.#highestSeen = Math.max(this.#highestSeen, value)
  }
}
