/** Output is written in parts of about this size. */
const FLUSH_CHARACTERS = 64 * 1024

export interface Sink {
  write(text: string): Promise<void>
}

/** Counts lines, and combines them into large writes. */
export class LineWriter {
  lines = 0
  readonly #sink: Sink
  #buffer = ''

  constructor(sink: Sink) {
    this.#sink = sink
  }

  async write(line: string): Promise<void> {
    this.#buffer += `${line}\n`
    this.lines += 1
    if (this.#buffer.length >= FLUSH_CHARACTERS) await this.flush()
  }

  async flush(): Promise<void> {
    const text = this.#buffer
    this.#buffer = ''
    if (text !== '') await this.#sink.write(text)
  }
}
