import { describe, expect, it } from 'vitest'
import { type DroppedLines, LogOutput, type OutputWriter } from '../../cli/node/log-output.js'

/** A standard output controlled by the test: it accepts a certain number of bytes, or fails. */
class Output implements OutputWriter {
  text = ''
  next: (number | string)[] = []
  #pending: (() => void)[] = []

  write(bytes: Buffer, done: (error: NodeJS.ErrnoException | null, written: number) => void): void {
    this.#pending.push(() => {
      try {
        done(null, this.writeSync(bytes))
      } catch (error) {
        done(error as NodeJS.ErrnoException, 0)
      }
    })
  }

  writeSync(bytes: Buffer): number {
    const next = this.next.shift() ?? bytes.length
    if (typeof next === 'string') throw Object.assign(new Error(next), { code: next })
    this.text += bytes.toString('utf8', 0, next)
    return Math.min(next, bytes.length)
  }

  /** Completes all writes, including those that follow from them. */
  settle(): void {
    for (let done = this.#pending.shift(); done !== undefined; done = this.#pending.shift()) done()
  }
}

function createLog(...next: (number | string)[]) {
  const output = new Output()
  output.next = next
  const reported: DroppedLines[] = []
  return { output, reported, log: new LogOutput((dropped) => reported.push(dropped), output) }
}

describe('the log on standard output', () => {
  it('is in order, even if only parts of a write are accepted', () => {
    const { output, log } = createLog(3, 2)
    for (const line of ['one\n', 'twö\n', 'three\n']) log.write(line)
    output.settle()
    expect(output.text).toBe('one\ntwö\nthree\n')
  })

  it('keeps room for its own lines during a flood of low priority', () => {
    const { output, reported, log } = createLog()
    for (let count = 0; count < 5_000; count++) log.writeLowPriority(`${'x'.repeat(1_023)}\n`)
    log.write('audit\n')
    output.settle()
    expect([output.text.slice(-6), reported[0]?.lines]).toEqual(['audit\n', 5_000 - 2_048])
  })

  it('drops lines while the disk is full, and reports how many afterwards', () => {
    const { output, reported, log } = createLog('ENOSPC', 'ENOSPC')
    log.write('one\n')
    log.write('two\n')
    log.write('three\n')
    output.settle()
    expect([output.text, reported]).toEqual(['', []])
    log.write('four\n')
    output.settle()
    log.write('five\n')
    output.settle()
    expect([output.text, reported]).toEqual(['four\nfive\n', [{ lines: 3, reason: 'ENOSPC' }]])
  })

  it('a synchronous write returns at the first error instead of retrying', () => {
    const { output, log } = createLog('ENOSPC', 'ENOSPC')
    log.writeNow('one\n')
    log.writeNow('two\n')
    log.flush()
    log.writeNow('three\n')
    expect(output.text).toBe('three\n')
  })

  it('keeps lines for a slow reader, up to a limit', () => {
    const { output, reported, log } = createLog('EAGAIN')
    const line = `${'x'.repeat(1024 * 1024 - 1)}\n`
    log.writeNow('first\n')
    for (let i = 0; i < 5; i++) log.write(line)
    log.flush()
    output.settle()
    expect(output.text).toBe(`first\n${line.repeat(3)}`)
    expect(reported).toEqual([{ lines: 2, reason: 'standard output is not being read' }])
  })
})
