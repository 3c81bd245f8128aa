import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { type RequestOptions, request } from 'node:https'
import { text } from 'node:stream/consumers'
import { expect, vi } from 'vitest'
import { WAIT } from '../../support/wait.js'

export const PASSWORD = 'desk-goods'

/** Uses the shop's API over HTTPS. It never repeats a request, so that a single failure shows. */
export class Customer {
  readonly name: string
  /** The addresses of the orders that the customer has agreed to pay for. */
  readonly confirmed = new Set<string>()
  readonly #shop: () => RequestOptions
  #cookie = ''

  constructor(name: string, shop: () => RequestOptions) {
    this.name = name
    this.#shop = shop
  }

  get email(): string {
    return `${this.name}@example.com`
  }

  addressOf(order: string): string {
    return `${order}, ${this.name} street`
  }

  async signUp(email = this.email): Promise<void> {
    await this.#send('POST', 'customers', { name: this.name, email, password: PASSWORD })
  }

  async logIn(): Promise<void> {
    await this.#send('POST', 'session', { email: this.email, password: PASSWORD })
  }

  async fillCart(): Promise<void> {
    await this.#send('POST', `cart/${this.name}/setQuantity`, ['pencils', 1])
  }

  /** Places an order. One named `cart-N` is the customer's Nth through the cart, which then starts the run. */
  async place(order: string): Promise<void> {
    const address = this.addressOf(order)
    if (order.startsWith('cart-')) {
      await this.fillCart()
      expect(await this.#send('POST', `cart/${this.name}/checkOut`, [address])).toBe(this.#runIdOf(order))
      await expect.poll(() => this.statusOf(order), { interval: 200 }).toBeDefined()
    } else {
      const lines = [{ sku: 'pencils', quantity: 1 }]
      await this.#send('PUT', this.#runOf(order), { customer: this.name, address, lines })
    }
  }

  async confirm(order: string): Promise<void> {
    this.confirmed.add(this.addressOf(order))
    await this.#send('POST', `${this.#runOf(order)}/signals/confirm`, { acceptTerms: true })
  }

  async waitFor(order: string, status: 'ready' | 'confirmed'): Promise<void> {
    await vi.waitUntil(async () => (await this.statusOf(order)) === status, { ...WAIT, interval: 200 })
  }

  async buy(order: string): Promise<void> {
    await this.place(order)
    await this.confirm(order)
    await this.waitFor(order, 'confirmed')
  }

  /** Finds only the 20 newest orders. */
  async statusOf(order: string): Promise<string | undefined> {
    const { rows } = (await this.#send('GET', 'orders')) as { rows: { runId: string; status: string }[] }
    return rows.find(({ runId }) => runId === this.#runIdOf(order))?.status
  }

  /** Returns all that the shop shows about the customer. */
  async overview() {
    return {
      orders: await this.#send('GET', 'orders'),
      cart: await this.#send('GET', `cart/${this.name}/contents`),
      balance: await this.#send('GET', `account/${this.name}/balance`),
    }
  }

  /** The id of an order from the cart ends with the cart's incarnation, which is the first, because no cart is deleted. */
  #runIdOf(order: string): string {
    return order.startsWith('cart-') ? `${this.name}/cart:${order}~1` : `${this.name}/${order}`
  }

  #runOf(order: string): string {
    return `-/runs/checkout/${encodeURIComponent(this.#runIdOf(order))}`
  }

  async #send(method: string, path: string, body?: unknown): Promise<unknown> {
    const headers = { cookie: this.#cookie, 'content-type': 'application/json' }
    const sent = request({ ...this.#shop(), method, path: `/api/${path}`, headers }).end(JSON.stringify(body))
    const [response] = (await once(sent, 'response')) as [IncomingMessage]
    const answer = await text(response)
    if (response.statusCode! >= 400) throw new Error(`${method} ${path}: status ${response.statusCode}, ${answer}`)
    this.#cookie = response.headers['set-cookie']?.[0]?.split(';')[0] ?? this.#cookie
    return answer === '' ? null : JSON.parse(answer)
  }
}
