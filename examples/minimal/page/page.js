import { connect } from '/-/client.js'

const $ = (id) => document.getElementById(id)
const client = connect('/')
const clicks = client.entity('counter', 'clicks')

client.onStatus((status) => {
  $('error').textContent = status === 'connected' ? '' : 'Connecting…'
})

clicks.watch('count', (count) => {
  $('count').textContent = count
  $('error').textContent = ''
})

$('add').onclick = () =>
  clicks.add(1).catch(({ mayHaveBeenApplied }) => {
    $('error').textContent = mayHaveBeenApplied ? 'That click may not have counted.' : 'That click has not counted.'
  })
