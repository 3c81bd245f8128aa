/** One scrape of a node's Prometheus metrics. */
export class NodeMetrics {
  readonly #values = new Map<string, number>()

  private constructor(text: string) {
    for (const line of text.split('\n')) {
      const space = line.lastIndexOf(' ')
      if (space > 0 && !line.startsWith('#')) this.#values.set(line.slice(0, space), Number(line.slice(space + 1)))
    }
  }

  static async scrape(httpAddress: string): Promise<NodeMetrics> {
    const response = await fetch(`http://${httpAddress}/metrics`)
    return new NodeMetrics(await response.text())
  }

  /** Returns the value of a sample, and throws if the node does not export it. */
  value(sample: string): number {
    const value = this.#values.get(sample)
    if (value === undefined) throw new Error(`the node does not export the metric ${sample}`)
    return value
  }

  /** Returns the number of requests, of any kind, that ended with this status code. */
  requestCount(code: string): number {
    let sum = 0
    for (const [sample, value] of this.#values) {
      if (sample.startsWith('holdfast_requests_total{') && sample.includes(`code="${code}"`)) sum += value
    }
    return sum
  }

  get snapshotBytesReceived(): number {
    return this.#values.get('holdfast_snapshot_bytes_total{direction="in"}') ?? 0
  }
}
