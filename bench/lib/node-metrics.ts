/** A snapshot of a node's metrics. */
export class Page {
  readonly #values = new Map<string, number>()

  private constructor(text: string) {
    for (const line of text.split('\n')) {
      const space = line.lastIndexOf(' ')
      if (space > 0 && !line.startsWith('#')) this.#values.set(line.slice(0, space), Number(line.slice(space + 1)))
    }
  }

  static async of(httpAddress: string): Promise<Page> {
    const answer = await fetch(`http://${httpAddress}/metrics`)
    return new Page(await answer.text())
  }

  /** NaN: there is no metric of this name. */
  value(sample: string): number {
    return this.#values.get(sample) ?? Number.NaN
  }

  /** Number of requests answered with this code, of any kind. */
  answered(code: string): number {
    let sum = 0
    for (const [sample, value] of this.#values) {
      if (sample.startsWith('holdfast_requests_total{') && sample.includes(`code="${code}"`)) sum += value
    }
    return sum
  }

  get snapshotsIn(): { readonly done: number; readonly bytes: number } {
    return {
      done: this.#values.get('holdfast_snapshots_total{direction="in",outcome="done"}') ?? 0,
      bytes: this.#values.get('holdfast_snapshot_bytes_total{direction="in"}') ?? 0,
    }
  }

  /** Memory not backed by files, or all memory if the system does not provide that. */
  get memoryBytes(): number {
    return this.value('holdfast_anonymous_memory_bytes')
  }
}
