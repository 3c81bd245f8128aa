import { connect } from 'holdfast'
import { table, UniqueViolationError } from 'holdfast/tables'
import { z } from 'zod'

const db = await connect()

const users = table('users', {
  schema: z.object({ id: z.number(), email: z.email(), city: z.string(), age: z.number() }),
  key: ['id'],
  indexes: { byEmail: { on: ['email'], unique: true }, byCity: { on: ['city', 'age'] } },
})
await users.migrate(db, { onProgress: console.log })

await users.in(db).put({ id: 1, email: 'ann@example.com', city: 'Pune', age: 30 })
try {
  await users.in(db).insert({ id: 2, email: 'ann@example.com', city: 'Oslo', age: 41 })
} catch (error) {
  if (!(error instanceof UniqueViolationError)) throw error
  console.log(`refused by ${error.index}`)
}

await db.transaction(async (tx) => {
  await users.in(tx).update([1], (user) => ({ ...user, age: user.age + 1 }))
  tx.increment('birthdays')
})

const { byEmail, byCity } = users.in(db).index
console.log((await byEmail.get(['ann@example.com']))?.age)
for await (const adult of byCity.scan({ prefix: ['Pune'], start: ['Pune', 18] })) console.log(adult.email)

await db.close()
