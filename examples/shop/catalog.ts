import { z } from 'zod'

export const Sku = z.enum(['notebook', 'pencils', 'mug', 'lamp'])
export type Sku = z.infer<typeof Sku>

export const CATALOG = {
  notebook: { name: 'Linen notebook', cents: 1_200, warehouse: 'Leeds' },
  pencils: { name: 'Cedar pencils', cents: 650, warehouse: 'Leeds' },
  mug: { name: 'Stoneware mug', cents: 1_800, warehouse: 'Porto' },
  lamp: { name: 'Brass desk lamp', cents: 14_000, warehouse: 'Graz' },
} satisfies Record<Sku, unknown>

export const MAX_QUANTITY = 99
export const Line = z.object({ sku: Sku, quantity: z.int().min(1).max(MAX_QUANTITY) })
export type Line = z.infer<typeof Line>

export const Customer = z.string().regex(/^[a-z]{1,20}$/)
export const Address = z.string().trim().min(1).max(200)

/** An order has no prices, because it comes from the client. */
export const Order = z.object({ customer: Customer, address: Address, lines: z.array(Line).min(1).max(20) })
export type Order = z.infer<typeof Order>

export function totalCents(lines: readonly Line[]): number {
  return lines.reduce((sum, { sku, quantity }) => sum + CATALOG[sku].cents * quantity, 0)
}
