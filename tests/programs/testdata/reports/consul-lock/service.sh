while :; do
  echo tick
  sleep 0.5
done
