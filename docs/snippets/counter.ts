// A visit counter shared by any number of processes. POST /PAGE counts a visit, GET /PAGE returns the total.
import { connect } from 'holdfast'
import { serve } from './serve.js'

const db = await connect()

serve(
  async (request, [page = '']) => {
    const key = ['visits', page]
    // Each request is counted exactly once, even if nodes fail meanwhile.
    if (request.method === 'POST') return { body: await db.increment(key) }
    return { body: (await db.get<number>(key)) ?? 0 }
  },
  () => db.close(),
)
