import { randomInt } from 'node:crypto'

/** Accounts are numbered from 0. In Holdfast, each half of them is in a range of its own. */
export const ACCOUNTS = 20_000
export const HALF = ACCOUNTS / 2
export const OPENING_BALANCE = 1_000_000

export interface Transfer {
  readonly from: number
  readonly to: number
  readonly amount: number
}

/** Adds 1 to the shared counter by reading and then writing it. Calls `onAttempt` at the start of every attempt. */
export type UpdateCounter = (onAttempt: () => void) => Promise<unknown>

/** The accounts and one counter, in a running system. Transactions are serializable, and retried after conflicts. */
export interface Bank {
  readonly name: string
  readonly serverPids: readonly number[]
  /** Reads both balances, computes the new ones in this process, and writes them. */
  transfer(transfer: Transfer): Promise<unknown>
  /** Returns the balances in the order of the accounts. */
  balances(): Promise<number[]>
  /** Opens a client with connections of its own. */
  connectCounterClient(): Promise<UpdateCounter>
  counter(): Promise<number>
}

/** Draws random transfers for a bank, and tracks the balances that they must lead to. */
export class Ledger {
  readonly #bank: Bank
  readonly #expected = new Array<number>(ACCOUNTS).fill(OPENING_BALANCE)

  constructor(bank: Bank) {
    this.#bank = bank
  }

  drawWithinHalf(): Transfer {
    const from = randomInt(HALF)
    return this.#record({ from, to: (from + randomInt(1, HALF)) % HALF })
  }

  drawAcrossHalves(): Transfer {
    const from = randomInt(ACCOUNTS)
    return this.#record({ from, to: randomInt(HALF) + (from < HALF ? HALF : 0) })
  }

  /** Throws unless every account is right. The total alone would hide a transfer that was lost or applied twice. */
  async verify(): Promise<void> {
    const balances = await this.#bank.balances()
    const wrong = this.#expected.findIndex((expected, account) => balances[account] !== expected)
    if (wrong === -1) return
    const total = balances.reduce((sum, balance) => sum + balance, 0)
    const problem = `account ${wrong} has ${balances[wrong]}, expected ${this.#expected[wrong]}`
    throw new Error(`${this.#bank.name}: ${problem}; the total is ${total}, expected ${ACCOUNTS * OPENING_BALANCE}`)
  }

  #record({ from, to }: Omit<Transfer, 'amount'>): Transfer {
    const amount = randomInt(1, 100)
    this.#expected[from]! -= amount
    this.#expected[to]! += amount
    return { from, to, amount }
  }
}
