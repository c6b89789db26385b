# A program for `test` that takes no lock.
echo "no connection"
exit 7
