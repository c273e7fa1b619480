"""Submits an export twice a second, and prints the ID of each that was stored."""

import os
import time

from pymongo import MongoClient

exports = MongoClient(os.environ["MONGODB_URI"], w="majority").shop.exports
while True:
    print(exports.insert_one({"format": "csv"}).inserted_id, flush=True)
    time.sleep(0.5)
