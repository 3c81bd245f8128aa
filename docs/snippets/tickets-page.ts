import { connect } from 'holdfast/browser'
import type config from './tickets.js'

export const client = connect<typeof config>('/')

const show = client.entity('show', 'hamlet')
show.watch('seats', (seats) => console.log(`${seats} left`)) // now, and after every change
console.log('booked', await show.book()) // throws if the show is sold out
