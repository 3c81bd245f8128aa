import type { Holdfast } from 'holdfast'
import { table, UniqueViolationError } from 'holdfast/tables'
import { z } from 'zod'
import { Customer } from './catalog.js'
import { hashPassword } from './passwords.js'
import { startSession } from './sessions.js'

/** An index compares exact values, so addresses are stored and looked up in lower case. */
export const Email = z.email().max(254).toLowerCase()

/** A customer who is being erased has no password. */
const CustomerRow = z.object({ name: Customer, email: Email, passwordHash: z.string().nullable() })

export const customers = table('customers', {
  schema: CustomerRow,
  key: ['name'],
  indexes: { byEmail: { on: ['email'], unique: true } },
})

/**
 * Creates a customer together with a first session, and returns its token.
 *
 * @throws UniqueViolationError if the name or the e-mail address is taken.
 */
export function signUp(db: Holdfast, customer: z.infer<typeof CustomerRow>): Promise<string> {
  return db.transaction(async (tx) => {
    await customers.in(tx).insert(customer)
    return startSession(tx, customer.name)
  })
}

/** Adds the customer whom the login form suggests, unless her name or address is taken. */
export async function addDemoCustomer(db: Holdfast): Promise<void> {
  try {
    await customers
      .in(db)
      .insert({ name: 'ann', email: 'ann@example.com', passwordHash: await hashPassword('desk-goods') })
  } catch (error) {
    if (!(error instanceof UniqueViolationError)) throw error
  }
}
