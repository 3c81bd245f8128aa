import { existsSync, mkdirSync, writeFileSync } from 'node:fs'

/** Stands in for a payment provider. It remembers each key in a file, so that it outlives a crash of the shop. */
export const provider = {
  async charge({ key, cents }: { key: string; cents: number }): Promise<'paid' | 'declined'> {
    if (cents > 10_000) return 'declined'
    if (existsSync(`charges/${key}`)) {
      console.log(`provider: ${key} is a repetition, nothing charged`)
      return 'paid'
    }
    mkdirSync('charges', { recursive: true })
    writeFileSync(`charges/${key}`, String(cents))
    console.log(`provider: ${key} charged ${cents} cents`)
    if (process.argv.includes('--crash')) process.kill(process.pid, 'SIGKILL')
    return 'paid'
  },

  /** Refunds the charge with this key, if there is one, and ignores the key from now on. */
  async reverse(key: string): Promise<void> {
    mkdirSync('charges', { recursive: true })
    writeFileSync(`charges/${key}`, '0')
  },
}
